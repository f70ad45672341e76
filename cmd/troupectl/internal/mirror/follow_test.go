package mirror

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"pgregory.net/rapid"

	"troupe/cmd/troupectl/internal/cli"
)

func TestMain(m *testing.M) {
	if err := flag.Set("rapid.seed", "1"); err != nil { // the command line is parsed later, and overrides this
		panic(err)
	}
	m.Run()
}

// distantCopy is a destination that records its keys, apart from the checkpoint, after each transaction.
type distantCopy struct {
	pb.KVClient
	delay  time.Duration
	opsMax int
	states []map[string]string
}

func flatten(ops []*pb.RequestOp) (flat []*pb.RequestOp) {
	for _, op := range ops {
		if txn := op.GetRequestTxn(); txn != nil {
			flat = append(flat, flatten(txn.Success)...)
		} else if !IsCheckpoint(op.GetRequestPut().GetKey()) {
			flat = append(flat, op)
		}
	}
	return flat
}

func (d *distantCopy) Txn(_ context.Context, r *pb.TxnRequest, _ ...grpc.CallOption) (*pb.TxnResponse, error) {
	time.Sleep(d.delay)
	if r.Success[0].GetRequestRange() != nil { // to an inspection, all keys are missing
		return &pb.TxnResponse{Responses: make([]*pb.ResponseOp, len(r.Success))}, nil
	}
	ops := flatten(r.Success)
	if len(ops) > d.opsMax {
		return nil, rpctypes.ErrGRPCTooManyOps
	}
	next := map[string]string{}
	if len(d.states) > 0 {
		maps.Copy(next, d.states[len(d.states)-1])
	}
	for _, op := range ops {
		if put := op.GetRequestPut(); put != nil {
			next[string(put.Key)] = string(put.Value)
		} else {
			delete(next, string(op.GetRequestDeleteRange().Key))
		}
	}
	d.states = append(d.states, next)
	return &pb.TxnResponse{Succeeded: true}, nil
}

func mirrorBetween(o options, source, destination pb.KVClient) (*mirror, *strings.Builder) {
	var output strings.Builder
	e := cli.New(&cobra.Command{})
	e.Out, e.Err = &output, &output
	m := newMirror(o, e, e)
	m.source.kv, m.destination.kv = source, destination
	m.source.maintenance = statusOf{}
	return m, &output
}

func applyEvents(ctx context.Context, m *mirror, events []*mvccpb.Event) error {
	r := &pb.WatchResponse{Events: events}
	f := follower{mirror: m, watch: &watch{space: semaphore.NewWeighted(waitingBytesMax)}}
	if err := f.watch.space.Acquire(ctx, weight(r)); err != nil {
		return err
	}
	return f.applyWaiting(ctx, r)
}

func TestABusyKeyIsReportedOrCoalesced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var events []*mvccpb.Event
		for i := range int64(1000) {
			events = append(events, &mvccpb.Event{Kv: putAt(i+1, fmt.Sprint(i))})
		}
		for _, c := range []struct {
			coalesce     bool
			transactions int
			output       string
		}{
			{false, 1000, `(?s)add --coalesce.*following: at revision 775, behind by 1225 revisions and 31 s`},
			{true, 1, `^$`},
		} {
			destination := &distantCopy{delay: 40 * time.Millisecond, opsMax: 1}
			m, output := mirrorBetween(options{coalesce: c.coalesce}, oneKey{revision: 2000}, destination)
			err := applyEvents(t.Context(), m, events)
			matches := regexp.MustCompile(c.output).MatchString(output.String())
			if err != nil || len(destination.states) != c.transactions || !matches {
				t.Errorf("%+v: %d transactions, %v:\n%s", c, len(destination.states), err, output)
			}
		}
	})
}

func TestTheCopyPassesOnlyThroughStatesOfTheSource(t *testing.T) {
	const revisionKeysMax = 3
	keys := rapid.SliceOfNDistinct(rapid.StringMatching("[a-h]"), 1, revisionKeysMax, rapid.ID)
	rapid.Check(t, func(t *rapid.T) {
		var events []*mvccpb.Event
		var states []map[string]string
		present := map[string]string{}
		for i, changed := range rapid.SliceOfN(keys, 1, 40).Draw(t, "revisions") {
			for _, key := range changed {
				event := &mvccpb.Event{Kv: putAt(int64(i+1), fmt.Sprint(i))}
				event.Kv.Key = []byte(key)
				present[key] = fmt.Sprint(i)
				if rapid.Bool().Draw(t, "deletes") {
					event.Type = mvccpb.Event_DELETE
					delete(present, key)
				}
				events = append(events, event)
			}
			states = append(states, maps.Clone(present))
		}
		destination := &distantCopy{opsMax: rapid.IntRange(revisionKeysMax, 8).Draw(t, "the destination's limit")}
		o := options{coalesce: rapid.Bool().Draw(t, "coalesce"), txnOpsMax: 6}
		m, _ := mirrorBetween(o, oneKey{}, destination)
		if err := applyEvents(t.Context(), m, events); err != nil {
			t.Fatal(err)
		}
		for _, copied := range destination.states {
			for len(states) > 0 && !maps.Equal(states[0], copied) {
				states = states[1:]
			}
		}
		if through := m.saved.Copied.Through; through != events[len(events)-1].Kv.ModRevision {
			t.Fatalf("the checkpoint is at revision %d", through)
		}
		if len(states) == 0 || !maps.Equal(states[0], present) {
			t.Fatalf("the copy went through %v", destination.states)
		}
	})
}

func TestOvertakenComparisonsPause(t *testing.T) {
	for _, once := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			m, output := mirrorBetween(options{once: once, prefix: "a", destPrefix: "b"},
				oneKey{revision: 9, ofHistory: rpctypes.ErrGRPCCompacted}, oneKey{})
			m.source.revision = 9
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			err := m.runRounds(ctx)
			if attempts := strings.Count(output.String(), "--auto-compaction-retention"); attempts != 8 || err == nil {
				t.Errorf("%d attempts, %v:\n%s", attempts, err, output)
			}
		})
	}
}
