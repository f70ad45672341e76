package quota

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

func TestQuota_ARefusedWriteWasNotApplied(t *testing.T) {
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
