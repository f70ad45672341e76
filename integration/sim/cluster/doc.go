// Package cluster simulates clusters of three and five members with their clients, in virtual time. It has no code
// outside its tests.
//
// Each member is node.Assemble on a simulated disk, database and transport. Actor turns, request handlers and clients
// are coroutines that run one at a time, so a seed decides everything and replays on any machine, given the same commit
// and Go version. A run starts a cluster, injects faults under load, heals it and waits for it to recover.
//
// Clients put, delete, compare and swap, read linearizably, watch, compact, renew leases and compete for a lock, as
// three users whose access changes meanwhile.
//
// # Faults
//
//   - Links lose, delay, reorder and duplicate messages (proposals are never duplicated), and are cut one or both ways.
//   - An fsync takes time or stalls, and a power loss drops or tears what was not synced.
//   - Members crash, also between the disk operations of a snapshot install, pause, stop cleanly and hand over
//     leadership. A member is replaced by an operator, with automatic promotion, or by a standby.
//   - Followers are told that a peer is down when its process has exited, and falsely about a living leader.
//
// # Invariants
//
//   - An entry is in the synced WAL of a quorum when it is first applied.
//   - A term has one leader, all members apply the same log, and their HashKV is equal.
//   - Published states, answers and permission decisions match a reference model at the same index.
//   - The revision that a member serves never decreases, across restarts too.
//   - The history of reads, writes and multi-key transactions is linearizable. Porcupine searches for an order; if
//     that takes too many steps, the order of the log is checked instead.
//   - A watch gets every event once, in order, in whole revisions and before a progress notification that covers it,
//     or is cancelled as compacted.
//   - No lease ends before the TTL its holder was told, counted from the request. A lock has one owner.
//   - A request is applied at most once, and never if it was refused.
//   - After healing, all requests are answered, every member writes and reads, and abandoned leases expire.
//
// TestMutations injects six bugs and requires that the matching checker finds each within 200 seeds.
//
// # Limits
//
// The gateway (tokens, its permission checks, the Lock service, health, draining), the HTTP transport with its failure
// detection and forwarded renewals, and bbolt do not run here. Clocks do not drift. Leaked goroutines, gauges after a
// stop and memory bounds are not checked.
//
// # Running
//
//	just sim-cluster seed=1000 runs=5000
//	go test ./integration/sim/cluster -run Seeds -sim.seed=17 -sim.runs=1 -sim.log
package cluster
