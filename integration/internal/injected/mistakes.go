package injected

import "troupe/integration/internal/history"

// Mistakes has one or more for each guarantee. Those in the store depend on the index, so that all members make them
// alike, and no comparison of hashes notices.
var Mistakes = []Mistake{
	{
		Name: "lost-write", Breaks: history.Durability, file: "storeactor/internal/mvcc/put.go",
		right: "w.put(e, r.Key, value, lease)",
		wrong: "if w.m.applied%29 != 0 { w.put(e, r.Key, value, lease) }",
	},
	{
		Name: "write-applied-twice", Breaks: history.AtMostOnce, file: "storeactor/internal/mvcc/execute.go",
		right: "return m.put(r.Put, waited)",
		wrong: "if index%29 == 0 { m.put(r.Put, waited) }; return m.put(r.Put, waited)",
	},
	{
		Name: "changed-value", Breaks: history.RightResponse, file: "storeactor/internal/mvcc/put.go",
		right: "w.put(e, r.Key, value, lease)",
		wrong: "if w.m.applied%29 == 0 { value = bytes.ToUpper(value) }; w.put(e, r.Key, value, lease)",
	},
	{
		Name: "read-without-quorum", Breaks: history.Serializability, file: "gateway/internal/api/kv.go",
		right: "err = s.cfg.Linearize(ctx)",
		wrong: "",
	},
	{
		Name: "old-revision-served", Breaks: history.RevisionOrder, file: "gateway/internal/api/kv.go",
		right: "out, err = run(ctx)",
		wrong: "if out, err = run(ctx); err == nil && serializable { out.Header.Revision -= 10 }",
	},
	{
		Name: "skipped-event", Breaks: history.WatchEvents, file: "storeactor/internal/mvcc/put.go",
		right: "m.out.Events = append(m.out.Events, event)",
		wrong: "if v.Main%29 != 0 { m.out.Events = append(m.out.Events, event) }",
	},
	{
		Name: "header-ahead", Breaks: history.WatchHeaders, file: "watchactor/next.go",
		right: "f.HeaderRevision = last.last()",
		wrong: "f.HeaderRevision = last.last() + 1",
	},
	{
		Name: "watches-take-turns", Breaks: history.WatchOrder, file: "watchactor/order.go",
		right: "len(s.watches) > 1 && !s.joining",
		wrong: "false",
	},
	{
		Name: "lost-write-not-repeated", Breaks: history.Failover, file: "raftactor/internal/raftcore/repeat.go",
		right: "case !c.lost(m):",
		wrong: "case true:",
	},
	{
		Name: "abandoned-write-kept", Breaks: history.AbandonedWrite, file: "raftactor/internal/forwarding/proposal.go",
		right: "c != nil && c.Err() != nil",
		wrong: "false",
	},
	{
		Name: "short-lease", Breaks: history.LeaseLasts, file: "leaseactor/core.go",
		right: "tick(seconds)*c.ticksPerSecond + 1",
		wrong: "tick(seconds)*c.ticksPerSecond*3/4",
	},
	{
		Name: "no-patience", Breaks: history.LeaseEnds, file: "raftactor/internal/raftcore/electionbackoff.go",
		right: "return p.count >= shortSilencesMax",
		wrong: "return false",
	},
	{
		Name: "owner-withdrawn", Breaks: history.OneOwner, file: "gateway/lockqueue/cleanup.go",
		right: "p := c.place",
		wrong: "p := c.place; if p.created != 0 { p.createdBehind, p.written = true, c.joined.GetRevision() }",
	},
	{
		Name: "released-lock-taken-again", Breaks: history.StaysReleased, file: "gateway/lockqueue/call.go",
		right: "return c.fail(rpcerr.ErrWaiterDeleted)",
		wrong: "if c.found { c.found = false; return c.join() }; return c.fail(rpcerr.ErrWaiterDeleted)",
	},
	{
		Name: "waiter-not-withdrawn", Breaks: history.WaiterLeaves, file: "gateway/lockqueue/cleanup.go",
		right: "p.written == 0",
		wrong: "true",
	},
	{
		Name: "vanished-key-called-expired", Breaks: history.TrueExpiry, file: "gateway/lockqueue/call.go",
		right: "return c.fail(rpcerr.ErrWaiterDeleted)",
		wrong: "",
	},
}
