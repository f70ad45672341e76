//go:build slow

package mirror

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"troupe/integration/harness"
)

func TestCheckpoint_AFullDestinationIsOneOutage(t *testing.T) {
	source, destination := twoStores(t)
	source.put(t, pairs{"a": "1"})
	p := startMirror(t, source.URL, destination.URL)
	p.says(t, "following")
	destination.setNoSpace(t, pb.AlarmRequest_ACTIVATE)
	source.put(t, pairs{"a": "2"})
	destination.awaitRefusals(t, 3)
	if strings.Contains(p.output(t), "is back") {
		t.Error("the mirror calls the destination back while it is full")
	}
	destination.setNoSpace(t, pb.AlarmRequest_DEACTIVATE)
	destination.await(t, pairs{"a": "2"})
	p.says(t, "is back")
}

var refusedTxns = regexp.MustCompile(`grpc_code="ResourceExhausted",grpc_method="Txn".*} (\d+)\n`)

func (s store) awaitRefusals(t *testing.T, want int) {
	t.Helper()
	harness.Eventually(t, waitTimeout, "refused transactions", func() error {
		_, page := harness.Page(t, s.URL+"/metrics")
		if match := refusedTxns.FindStringSubmatch(page); match != nil {
			if got, _ := strconv.Atoi(match[1]); got >= want {
				return nil
			}
		}
		return errors.New("there are fewer")
	})
}

func (s store) setNoSpace(t *testing.T, action pb.AlarmRequest_AlarmAction) {
	t.Helper()
	alarm := &pb.AlarmRequest{Action: action, Alarm: pb.AlarmType_NOSPACE, MemberID: s.get(t, "").Header.MemberId}
	_, err := pb.NewMaintenanceClient(s.client.ActiveConnection()).Alarm(harness.Context(t, waitTimeout), alarm)
	must(t, err)
}

func TestCheckpoint_AFullDestinationStillGetsDeletions(t *testing.T) {
	source, destination := twoStores(t)
	source.put(t, pairs{"a": "1", "b": "1", "c": "1"})
	startMirror(t, source.URL, destination.URL, "--once").exits(t, 0, "3 created")
	destination.setNoSpace(t, pb.AlarmRequest_ACTIVATE)
	startMirror(t, source.URL, destination.URL, "--once").exits(t, 0, "0 deleted")
	source.do(t, clientv3.OpDelete("a"))
	startMirror(t, source.URL, destination.URL, "--once").exits(t, 0, "1 deleted")

	p := startMirror(t, source.URL, destination.URL)
	p.says(t, "following")
	source.do(t, clientv3.OpDelete("b"))
	destination.await(t, pairs{"c": "1"})
	source.put(t, pairs{"a": "2"})
	p.says(t, "space exceeded")
	destination.awaitRefusals(t, 12) // more than the deletions have caused
	if strings.Contains(p.output(t), "others may have written") {
		t.Error("the mirror takes its own deletions for somebody else's")
	}
	destination.setNoSpace(t, pb.AlarmRequest_DEACTIVATE)
	destination.await(t, pairs{"a": "2", "c": "1"})
}

func TestMirror_UndoesNoWriteThatFollowedItsLastRun(t *testing.T) {
	source, destination := twoStores(t)
	put, del := clientv3.OpPut, clientv3.OpDelete
	for i, c := range []struct {
		name, flags      string
		atSource, atCopy func(prefix string) clientv3.Op
	}{
		{"a new value", "", nil, func(p string) clientv3.Op { return put(p+"z", "new") }},
		{"a deletion", "", nil, func(p string) clientv3.Op { return del(p + "z") }},
		{"a new key", "--prune", nil, func(p string) clientv3.Op { return put(p+"y", "new") }},
		{"a key that both create", "", func(p string) clientv3.Op { return put(p+"y", "old") },
			func(p string) clientv3.Op { return put(p+"y", "new") }},
		{"a key that the source deletes", "", func(p string) clientv3.Op { return del(p + "z") },
			func(p string) clientv3.Op { return put(p+"z", "new") }},
		{"a replay", "--rev=1", nil, func(p string) clientv3.Op { return put(p+"z", "new") }},
	} {
		t.Log(c.name)
		prefix := fmt.Sprint(i, "/")
		mirror := func(flag string) process {
			return startMirror(t, source.URL, destination.URL, strings.Fields(c.flags+" --prefix="+prefix+" "+flag)...)
		}
		source.put(t, pairs{prefix + "a": "old", prefix + "z": "old"})
		mirror("--once").exits(t, 0, "")
		source.put(t, pairs{prefix + "a": "unsent"})
		if c.atSource != nil {
			source.do(t, c.atSource(prefix))
		}
		last := destination.do(t, c.atCopy(prefix))
		mirror("").exits(t, 5, `somebody else has .*\n.*--overwrite`)
		mirror("--once").exits(t, 5, "somebody else has")
		if c.flags != "--rev=1" {
			mirror("--dry-run").exits(t, 0, "a real run needs --overwrite")
		}
		if revision := destination.get(t, prefix).Header.Revision; revision != last {
			t.Errorf("the mirror has written %d times", revision-last)
		}
		mirror("--overwrite").exits(t, 0, "")
		must(t, differ(destination.read(t, prefix), source.read(t, prefix)))
		mirror("--once").exits(t, 0, "")
	}
}

func TestMirror_CatchesUpOnDeletionsBesideKeysOfOthers(t *testing.T) {
	source, destination := twoStores(t)
	source.put(t, pairs{"compacted": "1", "deleted": "1", "kept": "1"})
	startMirror(t, source.URL, destination.URL, "--once").exits(t, 0, "3 created")
	destination.put(t, pairs{"own": "1"})
	source.do(t, clientv3.OpDelete("compacted"))
	_, err := source.client.Compact(t.Context(), source.put(t, pairs{"kept": "2"}))
	must(t, err)
	source.do(t, clientv3.OpDelete("deleted"))
	startMirror(t, source.URL, destination.URL, "--once").exits(t, 0, "2 deleted, 1 only in the destination")
	destination.holds(t, pairs{"kept": "2", "own": "1"})
}

func TestMirror_NeitherCopiesNorPrunesACheckpoint(t *testing.T) {
	source, middle := twoStores(t)
	end := startStore(t, harness.Troupe)
	source.put(t, pairs{"a": "1"})
	all := []string{"--once", "--prune", "--prune-whole-keyspace"}
	for range 2 {
		startMirror(t, source.URL, middle.URL, all...).exits(t, 0, "compared: 1 keys.* 0 deleted")
		startMirror(t, middle.URL, end.URL, all...).exits(t, 0, "compared: 1 keys.* 0 deleted")
	}
}

func TestMirror_TellsSourcesApartByName(t *testing.T) {
	first, destination := twoStores(t)
	second := startStore(t, harness.Troupe)
	first.put(t, pairs{"a": "1"})
	second.put(t, pairs{"b": "1"})
	startMirror(t, first.URL, destination.URL, "--once").exits(t, 0, "1 created")
	startMirror(t, second.URL, destination.URL, "--once").exits(t, 5, "(?s)cluster ID has changed.*--name")
	startMirror(t, second.URL, destination.URL, "--once", "--name=second").exits(t, 0, "1 created")
	startMirror(t, first.URL, destination.URL, "--once").exits(t, 0, "0 created")
	destination.holds(t, pairs{"a": "1", "b": "1"})
}

// A rolling update runs the old and the new mirror side by side.
func TestMirror_SharesACopyWithItsSuccessor(t *testing.T) {
	harness.Slow(t)
	source, destination := twoStores(t)
	source.put(t, pairs{"k": "first"})
	old := startMirror(t, source.URL, destination.URL)
	old.says(t, "following")
	startMirror(t, source.URL, destination.URL).says(t, "following")
	for i := range 50 {
		source.put(t, pairs{"k": fmt.Sprint(i)})
	}
	destination.await(t, pairs{"k": "49"})
	if old.kill(); old.ProcessState.Exited() {
		t.Error("the old mirror has ended by itself")
	}
	source.put(t, pairs{"k": "last"})
	destination.await(t, pairs{"k": "last"})
}

// overtakenKV lets another writer go before each transaction.
type overtakenKV struct {
	delayedKV
	overtake func(context.Context) error
}

func (k overtakenKV) Txn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	if err := k.overtake(ctx); err != nil {
		return nil, err
	}
	return k.delayedKV.Txn(ctx, r)
}

func TestMirror_ASingleCopyGivesWayToABusyMirror(t *testing.T) {
	source, destination := twoStores(t)
	source.put(t, pairs{"k": "first"})
	startMirror(t, source.URL, destination.URL).says(t, "following")
	copied := destination.client.Watch(t.Context(), "k", clientv3.WithRev(destination.get(t, "k").Header.Revision+1))
	listener := listen(t)
	server := grpc.NewServer()
	member := delayedKV{delayer: &delayer{}, member: pb.NewKVClient(destination.Conn(t))}
	pb.RegisterKVServer(server, overtakenKV{member, func(ctx context.Context) error {
		_, err := source.client.Put(ctx, "k", rand.Text())
		if err == nil {
			<-copied
		}
		return err
	}})
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	once := startMirror(t, source.URL, listener.Addr().String(), "--once")
	once.exits(t, 1, "Error: another mirror writes to the copy: stop it first")
	source.put(t, pairs{"k": "last"})
	destination.await(t, pairs{"k": "last"})
}

func TestMirror_FitsAFullTransactionBesideTheCheckpoint(t *testing.T) {
	checkFullTransaction(t, harness.Troupe, harness.Troupe)
}

func checkFullTransaction(t *testing.T, from, to harness.Kind) {
	t.Parallel()
	source, destination := startStore(t, from), startStore(t, to)
	startMirror(t, source.URL, destination.URL).says(t, "compared")
	full := pairs{}
	for i := range 128 {
		full[fmt.Sprint("k", i)] = "1"
	}
	source.put(t, full)
	destination.await(t, full)
	kvs := destination.get(t, "").Kvs
	if kvs[0].ModRevision != kvs[1].ModRevision || kvs[0].ModRevision != kvs[128].ModRevision {
		t.Error("the revision was split")
	}
}
