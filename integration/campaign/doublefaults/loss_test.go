//go:build long

package doublefaults

import (
	"cmp"
	"context"
	"encoding/json"
	"os"
	"slices"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"troupe/integration/clustertest"
)

// checkLoss follows a choice that may lose writes. An entry makes at most one revision.
func (r *round) checkLoss(dir string, c choice) outcome {
	r.load.Stop()
	acknowledged := r.load.History.Revision()
	var survivor *clustertest.Member
	var recovered int64
	var kept *pb.RangeResponse // what is left of the history that clients saw
	if r.endsInPastTerm(dir, c) {
		r.note("the WAL ends in a past term")
		kept = r.checkCommittedPart(dir, c)
		survivor = r.restore(dir, c)
		all := r.readKeys(r.unbump(survivor, c))
		r.checkContinues(kept, all)
		recovered = all.Header.Revision
	} else {
		survivor = r.restore(dir, c)
		kept = r.checkKeys(survivor, c)
		recovered = kept.Header.Revision
	}
	r.t.Logf("revision %d was acknowledged, and %d is recovered", acknowledged, recovered)
	if recovered < r.shared || c.LossKnown && acknowledged-kept.Header.Revision > c.GivesUp {
		r.t.Fatalf("more is lost than announced; all members had revision %d: %+v", r.shared, c)
	}
	clustertest.Retry(r.t, "write to the new cluster", func(ctx context.Context) error {
		_, err := survivor.API.Put(ctx, &pb.PutRequest{Key: []byte("recovered")})
		return err
	})
	if c.LossKnown {
		return recoveredLess
	}
	return recoveredUnsure
}

// endsInPastTerm reports whether a later leader may have replaced the last entries of the WAL that a choice restores.
func (r *round) endsInPastTerm(dir string, c choice) bool {
	source := cmp.Or(strings.TrimSuffix(c.flag("--source-wal-dir"), "/member/wal"), "copies/"+c.flag("--name"))
	out := r.shell(dir, "troupectl data verify -w json "+source)
	var report struct {
		Log *struct {
			LastTerm uint64 `json:"last_term"`
		}
	}
	if err := json.Unmarshal([]byte(out.Stdout), &report); err != nil || report.Log == nil {
		r.t.Fatalf("the log of %s has no end: %v: %+v", source, err, out)
	}
	return report.Log.LastTerm < r.servedIn
}

// checkCommittedPart restores a choice only up to its WAL's commit index, judges the keys, and removes the result.
func (r *round) checkCommittedPart(dir string, c choice) *pb.RangeResponse {
	c.Commands = []string{strings.Replace(c.Commands[0], "--wal-entries all", "--wal-entries committed", 1)}
	m := r.restore(dir, c)
	keys := r.checkKeys(m, c)
	m.Terminate(r.t)
	must(r.t, os.RemoveAll(m.Dir))
	return keys
}

// checkContinues requires that the entries after the commit index have only added revisions.
func (r *round) checkContinues(committed, all *pb.RangeResponse) {
	revision := committed.Header.Revision
	if all.Header.Revision < revision || all.Header.Revision == revision && all.Count != committed.Count {
		r.t.Fatalf("the committed entries give %v, and all entries %v", committed, all)
	}
	for _, kv := range all.Kvs {
		same := func(other *mvccpb.KeyValue) bool { return proto.Equal(kv, other) }
		if kv.ModRevision <= revision && !slices.ContainsFunc(committed.Kvs, same) {
			r.t.Fatalf("%v is not among the keys of the committed revision %d", kv, revision)
		}
	}
}

// checkKeys reads the recovered keys, and lets the checker judge them as a stale read.
func (r *round) checkKeys(m *clustertest.Member, c choice) *pb.RangeResponse {
	all := r.readKeys(r.load.History.Conn("operator", "recovered", r.unbump(m, c)))
	must(r.t, r.load.History.Check().Err())
	return all
}

func (r *round) readKeys(conn grpc.ClientConnInterface) (all *pb.RangeResponse) {
	clustertest.Retry(r.t, "read the recovered keys", func(ctx context.Context) (err error) {
		all, err = pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte(clustertest.WorkloadPrefix),
			RangeEnd: []byte(clustertest.WorkloadPrefix + "\xff"), Serializable: true})
		return err
	})
	return all
}

func (r *round) unbump(m *clustertest.Member, c choice) unbumped {
	bump, err := strconv.ParseInt(c.flag("--bump-revision"), 10, 64)
	must(r.t, err)
	return unbumped{m.Conn(r.t), bump}
}

// unbumped answers a Range with the revision that the keys had before a restore has raised it.
type unbumped struct {
	*grpc.ClientConn
	bump int64
}

func (u unbumped) Invoke(ctx context.Context, method string, request, reply any, options ...grpc.CallOption) error {
	err := u.ClientConn.Invoke(ctx, method, request, reply, options...)
	if r, ok := reply.(*pb.RangeResponse); ok && err == nil {
		r.Header.Revision -= u.bump
	}
	return err
}
