package recoverycmd

import (
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/cmd/internal/backup/replay"
	"troupe/proto"
)

func TestAuthorship_KeepsOnlyTheTransientKeysOfTheUsersTransactions(t *testing.T) {
	result := &revertKey{key: "result", planned: actionDelete}
	a := authorship{user: "shop", selected: &selection{names: []string{""}}, keep: &keptRevisions{},
		keys: comparison{result.key: result}, last: map[*revertKey]backedUpChange{}, builtOn: map[uint64]struct{}{},
		authors: map[string]bool{}}
	change := func(user string, keys ...string) {
		request := &pb.InternalRaftRequest{Header: &pb.RequestHeader{Username: user}, Txn: &pb.TxnRequest{}}
		c := replay.Change{Request: request, Revision: proto.Revision(a.seen + 1)}
		for _, key := range keys {
			c.Events = append(c.Events, proto.Event{Key: []byte(key)})
		}
		if err := a.add(c); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 100 {
		change("queue", fmt.Sprint("job", i), fmt.Sprint("index", i))
		change("shop", fmt.Sprint("draft", i))
	}
	change("shop", "job7", "result")
	if len(a.keys) != 2 || len(a.last) != 2 {
		t.Fatalf("%d keys and %d changes are kept", len(a.keys), len(a.last))
	}

	// Somebody else wrote the job before the user's transaction consumed it, so the result must stay.
	plan := revertPlan{keys: []*revertKey{a.keys["job7"], result}}
	if plan.keepGroupsWhole(); result.planned != actionTied {
		t.Errorf("the plan for the result is %q", result.planned)
	}
}
