package history

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/integration/internal/exception"
)

// CheckForks judges a history in which an operator may have restored a backup, or put back an old volume. The cluster
// then continues from an earlier state, so its states form a tree, and a revision can have several meanings.
//
// Clients must put each key under Options.Prefix at most once, and delete none. A key then names one point of the tree.
// Only those puts count, and linearizable reads of the whole prefix. The test states each process with Assume(Ready).
//
//  1. Wherever a key appears, it has the same value and revisions, and follows the same key. A member that has applied
//     one cluster's log to another's database breaks this rule. Nothing excuses that.
//  2. Members of one cluster ID agree. If m1 shows a key before and after a read at m2, without a restart, that read
//     has the key too. Only AllowApart excuses this.
//  3. A read has every key that any call has shown before it began. AllowApart and AllowLoss excuse this.
func (r *Recorder) CheckForks() Result { return checkForks(r.snapshot()) }

// showing is an answered call, and the keys that it has shown in the order of their revisions.
type showing struct {
	*call
	cluster uint64
	keys    []*mvccpb.KeyValue
	// whole says that the call is a read, so that the member had no other keys.
	whole bool
	// process is the time in which the answering process ran. It is nil if the test has not stated it.
	process *period
}

// forkChecker is the state of one CheckForks.
type forkChecker struct {
	*history
	result Result
	// showings are in the order of their ends, and so are those of each key.
	showings []*showing
	byKey    map[string][]*showing
	// names has each key once, in the order of its first showing.
	names []string
}

func checkForks(h *history) Result {
	c := &forkChecker{
		history: h, result: Result{Succeeded: map[string]int{}, ExceptionsUsed: new(exception.Tally)},
		byKey: map[string][]*showing{},
	}
	for _, recorded := range h.calls {
		c.index(recorded)
	}
	slices.SortStableFunc(c.showings, func(a, b *showing) int { return cmp.Compare(a.end, b.end) })
	for _, v := range c.showings {
		for _, kv := range v.keys {
			name := string(kv.Key)
			if c.byKey[name] == nil {
				c.names = append(c.names, name)
			}
			c.byKey[name] = append(c.byKey[name], v)
		}
	}
	c.checkTree()
	for _, v := range c.showings {
		if v.whole {
			c.checkRead(v)
		}
	}
	return c.result
}

func (c *forkChecker) index(recorded *call) {
	if recorded.response == nil {
		if recorded.unknown() && recorded.mayWrite() {
			c.result.Unknown++
		}
		return
	}
	c.result.Succeeded[recorded.method]++
	v := &showing{call: recorded, process: c.covering(Ready, recorded.member, recorded.end, recorded.end)}
	switch response := recorded.response.(type) {
	case *pb.PutResponse:
		put := recorded.request.(*pb.PutRequest)
		if !under(c.Prefix).has(string(put.Key)) {
			return
		}
		revision := recorded.revision()
		v.cluster = response.GetHeader().GetClusterId()
		v.keys = []*mvccpb.KeyValue{
			{Key: put.Key, Value: put.Value, CreateRevision: revision, ModRevision: revision, Version: 1},
		}
	case *pb.RangeResponse:
		read := recorded.request.(*pb.RangeRequest)
		if read.Serializable || string(read.Key) != c.Prefix || len(read.RangeEnd) == 0 {
			return
		}
		v.cluster = response.GetHeader().GetClusterId()
		v.whole = true
		v.keys = slices.SortedFunc(slices.Values(response.Kvs), func(a, b *mvccpb.KeyValue) int {
			return cmp.Compare(a.ModRevision, b.ModRevision)
		})
	default:
		return
	}
	c.showings = append(c.showings, v)
}

// checkTree checks rule 1. It reports each showing once at most.
func (c *forkChecker) checkTree() {
	type sighting struct {
		showing *showing
		kv      *mvccpb.KeyValue
	}
	contents := map[string]sighting{}
	parents := map[string]sighting{}
	for _, v := range c.showings {
		var parent *mvccpb.KeyValue
		for _, kv := range v.keys {
			name := string(kv.Key)
			if contents[name].showing == nil {
				contents[name] = sighting{v, kv}
			}
			if parents[name].showing == nil && v.whole {
				parents[name] = sighting{v, parent}
			}
			if first := contents[name]; !sameKeyValue(first.kv, kv) {
				c.report(Serializability, fmt.Sprintf("one write appears as %s and as %s", describe(first.kv), describe(kv)),
					first.showing, v)
				break
			}
			if first := parents[name]; v.whole && string(first.kv.GetKey()) != string(parent.GetKey()) {
				c.report(Serializability, fmt.Sprintf("two histories are mixed: %q follows %q in one read, and %q in another",
					name, first.kv.GetKey(), parent.GetKey()), first.showing, v)
				break
			}
			parent = kv
		}
	}
}

func sameKeyValue(a, b *mvccpb.KeyValue) bool {
	return string(a.Value) == string(b.Value) && a.CreateRevision == b.CreateRevision &&
		a.ModRevision == b.ModRevision && a.Version == b.Version
}

// checkRead checks rules 2 and 3. It reports a read once at most, and counts each excuse once.
func (c *forkChecker) checkRead(read *showing) {
	has := map[string]bool{}
	for _, kv := range read.keys {
		has[string(kv.Key)] = true
	}
	used := map[*allowance]bool{}
	for _, name := range c.names {
		if !has[name] && !c.mayLack(read, name, used) {
			return
		}
	}
	for a := range used {
		c.result.ExceptionsUsed.Add(a.exception, 1)
	}
}

// mayLack judges a read that lacks a key, by the last showing of each member that had it. It adds the allowances
// that it needs to used.
func (c *forkChecker) mayLack(read *showing, name string, used map[*allowance]bool) bool {
	showings := c.byKey[name]
	ended, _ := slices.BinarySearchFunc(showings, read.begin, func(v *showing, at time.Duration) int {
		return cmp.Compare(v.end, at)
	})
	var members []string
	for _, before := range slices.Backward(showings[:ended]) {
		if slices.Contains(members, before.member) {
			continue
		}
		members = append(members, before.member)
		if a := cmp.Or(c.apart(read.call), c.apart(before.call)); a != nil {
			used[a] = true
			continue
		}
		again := slices.IndexFunc(showings[ended:], func(v *showing) bool {
			return v.begin > read.end && v.process == before.process && v.process != nil && v.cluster == read.cluster
		})
		if again >= 0 {
			c.report(Serializability, fmt.Sprintf("members of one cluster differ: %s has %q, and %s lacks it",
				before.member, name, read.member), before, read, showings[ended+again])
			return false
		}
		a := c.lossBetween(showings[0].call, before.call, read.call)
		if a == nil {
			c.report(Durability, fmt.Sprintf("%s has shown %q, and later %s lacks it", before.member, name, read.member),
				before, read)
			return false
		}
		used[a] = true
	}
	return true
}

func (c *forkChecker) report(guarantee Guarantee, problem string, shown ...evidence) {
	c.result.Violations = append(c.result.Violations, Violation{guarantee, problem, shown})
}

// String leaves out a read's keys, of which the violation names the one that matters.
func (v *showing) String() string {
	if !v.whole {
		return fmt.Sprintf("%v in cluster %x", v.call, v.cluster)
	}
	return fmt.Sprintf("%s %s: Range -> %d keys at revision %d in cluster %x",
		interval(v.begin, v.end), who(v.client, v.member), len(v.keys), v.revision(), v.cluster)
}
