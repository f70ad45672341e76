package health

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"troupe/proto"
)

// farMember is a healthy member whose reads take so long.
type farMember time.Duration

func (farMember) State() State { return State{Raft: &proto.RaftStatus{Leader: 1}, Ready: true} }

func (m farMember) Read(ctx context.Context, linearizable bool) error {
	if !linearizable {
		return nil
	}
	_, err := m.ReadIndex(ctx)
	return err
}

func (m farMember) ReadIndex(ctx context.Context) (proto.Index, error) {
	select {
	case <-time.After(time.Duration(m)):
		return 1, nil
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

func TestQuorum_IsConfirmedAtRoundTripsOf600ms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if got := Quorum(farMember(1200 * time.Millisecond)); got != QuorumOK {
			t.Errorf("quorum: %s", got)
		}
	})
}

func TestProbes_WaitAsLongAsAClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for took, want := range map[time.Duration]int{
			14 * time.Second: http.StatusOK, 16 * time.Second: http.StatusServiceUnavailable,
		} {
			routes := Routes(farMember(took), 15*time.Second, prometheus.NewRegistry(), zerolog.Nop())
			for _, path := range []string{"/health", "/readyz"} {
				w := httptest.NewRecorder()
				if routes[path](w, httptest.NewRequest(http.MethodGet, path, nil)); w.Code != want {
					t.Errorf("%s with reads of %v: %d %s", path, took, w.Code, w.Body)
				}
			}
		}
	})
}
