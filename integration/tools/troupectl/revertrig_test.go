//go:build slow

package troupectl

import (
	"encoding/json"
	"fmt"
	"regexp"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

// revertRig is one member, with troupectl and a client for it.
type revertRig struct {
	tool
	t      *testing.T
	server *harness.Server
	client *clientv3.Client
}

func newRevertRig(t *testing.T, kind harness.Kind, flags ...string) revertRig {
	s := harness.Start(t, harness.Options{
		Kind: kind, Args: append(flags, "--bcrypt-cost=4", "--heartbeat-interval=20", "--election-timeout=200"),
	})
	return revertRig{troupectl(t, s.URL), t, s, s.Client(t)}
}

// write commits one transaction, and returns the revision after it.
func (r revertRig) write(ops ...clientv3.Op) int64 {
	r.t.Helper()
	response, err := r.client.Txn(harness.Context(r.t, waitTimeout)).Then(ops...).Commit()
	must(r.t, err)
	return response.Header.Revision
}

func (r revertRig) put(key, value string, o ...clientv3.OpOption) int64 {
	r.t.Helper()
	return r.write(clientv3.OpPut(key, value, o...))
}

func (r revertRig) deletePrefix(prefix string) int64 {
	r.t.Helper()
	return r.write(clientv3.OpDelete(prefix, clientv3.WithPrefix()))
}

// fill writes the keys /k/0, /k/1 and so on.
func (r revertRig) fill(count int, value string) (revision int64) {
	var ops []clientv3.Op
	for i := range count {
		ops = append(ops, clientv3.OpPut(fmt.Sprint("/k/", i), value))
		if len(ops) == 128 || i == count-1 {
			revision = r.write(ops...)
			ops = nil
		}
	}
	return revision
}

func (r revertRig) grant() clientv3.LeaseID {
	lease, err := r.client.Grant(harness.Context(r.t, waitTimeout), 3600)
	must(r.t, err)
	return lease.ID
}

func (r revertRig) revoke(lease clientv3.LeaseID) {
	_, err := r.client.Revoke(harness.Context(r.t, waitTimeout), lease)
	must(r.t, err)
}

type keyState struct {
	value string
	lease clientv3.LeaseID
}

// state returns the keys with a prefix at a revision, or for 0 the present ones.
func (r revertRig) state(prefix string, revision int64) map[string]keyState {
	r.t.Helper()
	response, err := r.client.Get(harness.Context(r.t, waitTimeout), prefix, clientv3.WithPrefix(),
		clientv3.WithRev(revision))
	must(r.t, err)
	keys := map[string]keyState{}
	for _, kv := range response.Kvs {
		keys[string(kv.Key)] = keyState{string(kv.Value), clientv3.LeaseID(kv.Lease)}
	}
	return keys
}

func (r revertRig) expect(prefix string, want map[string]keyState) {
	r.t.Helper()
	got := r.state(prefix, 0)
	for key, state := range want {
		if found, exists := got[key]; !exists || found != state {
			r.t.Fatalf("%q (exists: %v) has %.40q and lease %x, want %.40q and %x", key, exists, found.value, found.lease,
				state.value, state.lease)
		}
	}
	equal(r.t, len(got), len(want))
}

type revertReport struct {
	Written, Kept, Skipped, Transactions int
	FromRevision                         int64 `json:"from_revision"`
	InUse                                int   `json:"in_use"`
	Chain, Undo                          string
	Keys                                 []struct {
		Key    []byte
		Action string
	}
}

func (r revertRig) revert(args ...string) (report revertReport) {
	r.t.Helper()
	out := r.ok(r.t, append([]string{"revert", "--yes", "-w=json"}, args...)...)
	must(r.t, json.Unmarshal([]byte(out), &report))
	return report
}

// paste gives a printed command to a shell, and confirms it.
func (r revertRig) paste(command string) {
	r.t.Helper()
	const define = `troupectl() { shift; "$0" revert --yes "$@"; }; `
	tool{path: "sh", env: r.env}.ok(r.t, "-c", define+command, r.path)
}

// printedCommand returns the command that follows a label.
func printedCommand(t *testing.T, output, label string) string {
	t.Helper()
	pattern := label + `: (troupectl revert [^\r\n]+)`
	matches(t, output, pattern)
	return regexp.MustCompile(pattern).FindStringSubmatch(output)[1]
}

func toRevision(revision int64) string { return fmt.Sprint("--to-revision=", revision) }
