//go:build slow

package quota

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/integration/harness"
)

func TestQuota_ARefusedWriteWasNotApplied(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "etcd stores the write that crosses the quota and reports an error for it")
	s := newSide(t, harness.Troupe, "--quota-backend-bytes=3000000")
	ctx, client := harness.Context(t, 2*limit), s.server.Client(t)
	var clients sync.WaitGroup
	for i := range 8 {
		clients.Go(func() {
			key := fmt.Sprint(i)
			for version := range 100 {
				unchanged := clientv3.Compare(clientv3.Version(key), "=", version)
				_, err := client.Txn(ctx).If(unchanged).Then(clientv3.OpPut(key, strings.Repeat("v", 100_000))).Commit()
				if err == nil {
					continue
				}
				if !errors.Is(err, rpctypes.ErrNoSpace) {
					t.Error(err)
				}
				if r, err := client.Txn(ctx).If(unchanged).Commit(); err != nil || !r.Succeeded {
					t.Errorf("the refused write to key %s was applied (%v)", key, err)
				}
				return
			}
			t.Error("the quota refuses nothing")
		})
	}
	clients.Wait()
	harness.Eventually(t, limit, "the alarm is raised", func() error {
		if got := s.alarms(ctx); !strings.Contains(got, "NOSPACE") {
			return errors.New(got)
		}
		return nil
	})
}

// An alarm or an action that does not exist is refused; etcd stops on some of them.
func TestAlarms_UnknownKindsAndActionsAreRefused(t *testing.T) {
	t.Parallel()
	s := newSide(t, harness.Troupe)
	ctx := harness.Context(t, limit)
	for _, r := range []*pb.AlarmRequest{{Action: 7, Alarm: pb.AlarmType_CORRUPT}, {Action: raise, Alarm: 17},
		{Action: -1}} {
		if _, err := pb.NewMaintenanceClient(s.conn).Alarm(ctx, r); status.Code(err) != codes.InvalidArgument {
			t.Errorf("%v: %v", r, err)
		}
	}
	s.alarm(ctx, clear, -1, 0) // etcd answers this one without harm
	if got := s.alarms(ctx); strings.Contains(got, "alarms") {
		t.Error(got)
	}
}
