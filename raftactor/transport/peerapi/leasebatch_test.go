package peerapi

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"troupe/proto"
)

func TestRenewMany(t *testing.T) {
	for name, c := range map[string]struct {
		leader      *Client
		want        []int64
		unsupported bool
	}{
		"a known and an unknown lease": {leader: clientOf(fakeMember{}), want: []int64{9, 0}},
		"not the leader":               {leader: clientOf(fakeMember{errors.New("deposed")}), want: []int64{-1, -1}},
		"etcd":                         {leader: clientAnswered(http.StatusNotFound, http.NoBody), unsupported: true},
		"too few answers":              {leader: clientAnswered(http.StatusOK, strings.NewReader("12345678"))},
	} {
		got, err := c.leader.RenewMany(t.Context(), testURL, []proto.LeaseID{7, -8})
		if (err == nil) != (c.want != nil) || err == nil && !slices.Equal(got, c.want) ||
			errors.Is(err, errors.ErrUnsupported) != c.unsupported {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
	for _, size := range []int{7, 8*RenewManyMax + 8} {
		if w := serve(fakeMember{}, http.MethodPost, pathRenewMany, strings.Repeat("x", size)); w.Code != 400 {
			t.Errorf("a body of %d bytes: status %d", size, w.Code)
		}
	}
}

// slowLeases answers after as many milliseconds as the lease's ID says.
type slowLeases struct{ Leases }

func (slowLeases) Renew(ctx context.Context, id proto.LeaseID) (int64, error) {
	select {
	case <-time.After(time.Duration(id) * time.Millisecond):
		return 10, nil
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

func TestRenewMany_DoesNotWaitForALeaseThatIsBeingRevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, began := httptest.NewRecorder(), time.Now()
		body := bytes.NewReader(encodeIntegers([]int64{600, 60_000, 800}))
		leaseHandler{leases: slowLeases{}}.renewMany(w, httptest.NewRequest(http.MethodPost, pathRenewMany, body))
		got, err := decodeIntegers[int64](w.Body.Bytes())
		if !slices.Equal(got, []int64{10, RenewalSlow, 10}) || time.Since(began) != 1200*time.Millisecond {
			t.Errorf("%v, %v after %v", got, err, time.Since(began))
		}
	})
}
