//go:build compat

package quota

import (
	"errors"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
)

// Auto-compaction compacts what is older than the retention, at etcd's pace and with etcd's lines.
func TestAutoCompaction_PeriodicForgetsWhatIsOld(t *testing.T) {
	t.Parallel()
	p := newPair(t, "--auto-compaction-retention=1s")
	ctx := harness.Context(t, 4*limit)
	p.each(func(s *side) {
		for range 5 {
			if _, err := pb.NewKVClient(s.conn).Put(ctx, &pb.PutRequest{Key: []byte("a")}); err != nil {
				t.Fatal(err)
			}
		}
		harness.Eventually(t, limit, "revision 4 is compacted", func() error {
			_, err := pb.NewKVClient(s.conn).Range(ctx, &pb.RangeRequest{Key: []byte("a"), Revision: 4})
			if err == nil {
				return errors.New("it is readable")
			}
			return nil
		})
		s.says(t, `"msg":"starting auto periodic compaction","revision":6,"compact-period":"1s"`)
		s.says(t, `"msg":"completed auto periodic compaction","revision":6,"compact-period":"1s","took":`)
		got := s.text(pb.NewKVClient(s.conn).Range(ctx, &pb.RangeRequest{Key: []byte("a")}))
		if !strings.Contains(got, "version:5") {
			t.Errorf("%s has %s", s.server.Kind, got)
		}
	})
}
