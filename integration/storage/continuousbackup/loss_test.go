//go:build long

package continuousbackup

import (
	"context"
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// It measures time, so it does not run beside the other tests.
func TestDisaster_DefaultSettingsLoseAtMostTenSeconds(t *testing.T) {
	const lossMax = 10 * time.Second
	b := newBackup(t, t.TempDir())
	c := clustertest.Start(t, clustertest.Options{Args: []string{"--backup-url", b.url}})
	// The writes outlast lossMax, and the seed moves their end through a flush interval.
	length := 15*time.Second + time.Duration(*seed%10)*300*time.Millisecond
	var acknowledged []time.Time
	for end := time.Now().Add(length); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		put(t, c.Members[len(acknowledged)%3], fmt.Sprintf("key/%06d", len(acknowledged)))
		acknowledged = append(acknowledged, time.Now())
	}
	killed := time.Now()
	destroy(t, c)

	restored, m := newSingle(t, harness.Troupe)
	b.run(t, "restore", into(restored, m)...)
	restored.Start(t)
	var keys *pb.RangeResponse
	clustertest.Retry(t, "read the keys", func(ctx context.Context) (err error) {
		keys, err = m.API.Range(ctx, &pb.RangeRequest{Key: []byte("key/"), RangeEnd: []byte("key0")})
		return err
	})
	for i, kv := range keys.Kvs {
		if want := fmt.Sprintf("key/%06d", i); string(kv.Key) != want {
			t.Fatalf("the restore lacks %s but has %s", want, kv.Key)
		}
	}
	var loss time.Duration
	if kept := len(keys.Kvs); kept < len(acknowledged) {
		loss = killed.Sub(acknowledged[kept])
	}
	t.Logf("lost %d of %d acknowledged writes, those of the last %v",
		len(acknowledged)-len(keys.Kvs), len(acknowledged), loss.Round(time.Millisecond))
	if loss > lossMax {
		t.Errorf("that is more than %v", lossMax)
	}
}
