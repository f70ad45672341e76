//go:build slow

package quota

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/integration/harness"
)

const (
	quotaBytes = 16 << 20
	valueBytes = 200 << 10
	noSpace    = "etcdserver: mvcc: database space exceeded"
)

var quotaFlag = fmt.Sprint("--quota-backend-bytes=", quotaBytes)

// putValue puts a large value.
func (s *side) putValue(ctx context.Context, key string) error {
	request := &pb.PutRequest{Key: []byte(key), Value: bytes.Repeat([]byte("v"), valueBytes)}
	_, err := pb.NewKVClient(s.conn).Put(ctx, request)
	return err
}

// fillUp puts values into keys until the quota refuses one, and gives the number of puts.
func (s *side) fillUp(t *testing.T, key func(i int) string) int {
	t.Helper()
	ctx := harness.Context(t, 2*limit)
	for i := range 10 * quotaBytes / valueBytes {
		err := s.putValue(ctx, key(i))
		if err == nil {
			continue
		}
		if status.Code(err) != codes.ResourceExhausted || status.Convert(err).Message() != noSpace {
			t.Fatalf("%s refuses with %v", s.server.Kind, err)
		}
		harness.Eventually(t, limit, "the alarm follows the refusal", func() error {
			if got := s.alarms(ctx); !strings.Contains(got, "NOSPACE") {
				return fmt.Errorf("alarms: %s", got)
			}
			return nil
		})
		return i
	}
	t.Fatalf("%s takes ten times its quota", s.server.Kind)
	return 0
}

func oneKey(int) string { return "a" }

// reconnect takes the connection to a server that was started again.
func (s *side) reconnect(t *testing.T) { s.conn = s.server.Conn(t) }

func (s *side) alarms(ctx context.Context) string { return s.alarm(ctx, list, pb.AlarmType_NONE, 0) }

func (s *side) status(t *testing.T) *pb.StatusResponse {
	t.Helper()
	r, err := pb.NewMaintenanceClient(s.conn).Status(harness.Context(t, limit), &pb.StatusRequest{})
	if err != nil {
		t.Fatalf("status of %s: %v", s.server.Kind, err)
	}
	for i := range r.Errors {
		r.Errors[i] = s.named(spaces.ReplaceAllString(r.Errors[i], " "))
	}
	return r
}

// compactAll compacts up to the present.
func (s *side) compactAll(ctx context.Context, t *testing.T) {
	t.Helper()
	request := &pb.CompactionRequest{Revision: s.status(t).Header.Revision, Physical: true}
	if _, err := pb.NewKVClient(s.conn).Compact(ctx, request); err != nil {
		t.Fatalf("compaction on %s: %v", s.server.Kind, err)
	}
}

// Once a physical compaction has answered, the pages it freed count for the next put, without a defragmentation. etcd
// does not promise this: whether its file grows to the quota here depends on the timing of its commits.
func TestQuota_FreePagesAreUsedBelowTheQuota(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "free pages count for the quota")
	s := newSide(t, harness.Troupe, quotaFlag)
	ctx := harness.Context(t, 4*limit)
	for range 3 {
		for range quotaBytes / valueBytes * 8 / 10 {
			if err := s.putValue(ctx, "a"); err != nil {
				t.Fatalf("a file of %s with free pages: %v", s.server.Kind, err)
			}
		}
		s.compactAll(ctx, t)
	}
	if got := s.alarms(ctx); strings.Contains(got, "NOSPACE") {
		t.Error(got)
	}
}

// T16 (etcd-io/etcd#14382, #21636): entries that change no key, alarms among them, move the applied index: after a
// snapshot and a kill -9 the member starts.
func TestAlarms_ManyOfThemDoNotKeepAMemberFromStarting(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s := newSide(t, harness.Troupe, "--snapshot-count=5", quotaFlag)
	ctx := harness.Context(t, 4*limit)
	s.fillUp(t, oneKey)
	for range 12 {
		s.alarm(ctx, raise, pb.AlarmType_NOSPACE, 0)
		s.alarms(ctx)
		s.checkHealth(ctx)
	}
	s.server.Kill(t)
	s.server.Start(t)
	s.reconnect(t)
	if got := s.alarms(ctx); strings.Count(got, "NOSPACE") != 1 {
		t.Errorf("after the restart: %s", got)
	}
}
