package node

import (
	"context"
	"fmt"
	"math"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestValueCache_KeepsToItsFlagHoweverMuchMemoryIsFree(t *testing.T) {
	const mib, largestRequest = 1 << 20, 3<<19 - 100
	for _, c := range []struct{ flag, least, most int64 }{
		{flag: 0, least: 8 * mib, most: 16 * mib},
		{flag: 64 * mib, least: 16 * largestRequest, most: 64 * mib},
		{flag: mib, least: 0, most: mib},
	} {
		t.Run(fmt.Sprint(c.flag), func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			cfg := testConfig(t)
			cfg.ValueCacheBytes = c.flag
			member, err := Assemble(cfg, Seams{})
			check(err)
			t.Cleanup(func() { check(member.Stop(context.Background())) })
			check(member.join(within(t)))
			lend := borrowers(member).ValueCache
			lend(math.MaxInt64)
			for i := range 16 {
				put := &pb.PutRequest{Key: fmt.Append(nil, i), Value: make([]byte, largestRequest)}
				_, err := member.Raft.Propose(within(t), &pb.InternalRaftRequest{Put: put})
				check(err)
			}
			if held := lend(math.MaxInt64); held < c.least || held > c.most {
				t.Errorf("the cache holds %d bytes, want %d to %d", held, c.least, c.most)
			}
		})
	}
}
