//go:build long

package quota

import (
	"context"
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// Two troupe members take their turns through the log of an etcd leader, under NOSPACE and with authentication on.
func TestAutoDefrag_InAMixedCluster(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Kinds: []harness.Kind{harness.Etcd, harness.Troupe, harness.Troupe}})
	etcd, troupes := c.Members[0], c.Members[1:]
	for _, m := range troupes {
		m.SetArgs(quotaFlag, "--auto-defrag-percent=40")
	}
	c.Start(t)
	c.MoveLeader(t, etcd)
	c.EnableAuth(t)
	var revision int64
	for range quotaBytes / valueBytes / 2 {
		clustertest.Retry(t, "put", func(ctx context.Context) error {
			r, err := etcd.API.Put(ctx, &pb.PutRequest{Key: []byte("a"), Value: make([]byte, valueBytes)})
			revision = r.GetHeader().GetRevision()
			return err
		})
	}
	_, err := etcd.API.Compact(harness.Context(t, limit), &pb.CompactionRequest{Revision: revision, Physical: true})
	if err != nil {
		t.Fatal(err)
	}
	clustertest.Retry(t, "raise NOSPACE", func(ctx context.Context) error {
		_, err := etcd.API.Alarm(ctx,
			&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: foreign, Alarm: pb.AlarmType_NOSPACE})
		return err
	})
	for _, m := range troupes {
		harness.Eventually(t, 5*time.Minute, m.Name+" is defragmented", func() error {
			if m.Status(t).GetDbSize() > quotaBytes/8 {
				return errors.New("its database is still large")
			}
			return nil
		})
	}
	c.Converge(t)
	clustertest.Retry(t, "etcd lists only the one alarm", func(ctx context.Context) error {
		r, err := etcd.API.Alarm(ctx, &pb.AlarmRequest{})
		if err == nil && len(r.GetAlarms()) != 1 {
			t.Errorf("alarms: %v", r.GetAlarms())
		}
		return err
	})
}
