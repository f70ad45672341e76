// Package clustersim simulates clusters and single members with their clients, in virtual time. It has no code
// outside its tests.
//
// Each member is node.Assemble on a simulated disk, database and transport; its member actor joins, watches the quorum,
// hands over and stops as in production. Actor turns, jobs, request handlers and clients are coroutines that run one
// at a time, so a seed decides everything and replays on any machine, given the same commit and Go version.
//
// Every job starts after a delay that the seed draws. Every member runs the archive actor, on an object store in memory
// whose calls take virtual time.
//
// A run of TestSeeds starts one to five members, injects faults under load, heals the cluster, waits for it to
// recover, and restores its archive.
//
// Clients put, delete, compare and swap, read linearizably, watch, compact, renew leases and compete for a lock (see
// Locks), as three users whose access changes meanwhile. An operator hashes and defragments members.
//
// With every fifth seed, the cluster is first restored from a backup of a cluster of another size. With every fourth,
// only disks fail, for 18 s, and the cluster must make progress meanwhile. With every eighth, members have
// priorities, round trips take up to 600 ms, and one fault of networkPlans lasts or flaps; the cluster must make
// progress and place its leader. With another eighth, the backup meets the faults of one of backupPlans for about a
// minute, under a light load and among restarts and the other faults. The other half are general runs.
//
// A general run draws its own mix: the number of founders, the sizes of values and segments, the kinds of fault,
// whether leases have checkpoints, and whether the transport merges messages. Unless it has a standby, an operator lets
// the cluster grow and shrink between one and five voters, in quick succession and while members are down.
//
// # Faults
//
//   - Links lose, delay, reorder and duplicate messages (proposals are never duplicated), and are cut one or both ways.
//     All links are slow for a while, with jitter.
//   - An fsync takes time or stalls, and a power loss drops or tears what was not synced.
//   - One disk or all are slow, or have no space for the WAL, the database or both. Where only disks fail, the
//     leader's, a follower's or both are slow, hung or full (see diskPlans), sometimes while all others are slow too.
//   - Members crash, also between the disk operations of a snapshot install, pause, stop cleanly and hand over
//     leadership. A member is replaced by an operator, with automatic promotion, or by a standby.
//   - Followers are told that a peer is down when its process has exited, and falsely about a living leader.
//   - Callers leave their writes, at once or later, and write again through any member.
//   - Jobs start up to two election timeouts late.
//   - The object store refuses calls, stalls, loses answers, stores an object long after its sender has given up, or is
//     away while the WALs move on.
//   - In backup runs, the store is replaced by an empty one and returns, is mounted after a member has started, fills
//     up or turns read-only. Wall clocks are wrong by two minutes to three days, from a start or by a step. Keys change
//     or are dropped, on one member or all, and members have different intervals and retentions.
//
// # Invariants
//
//   - Raft's own hold at each start and after each turn (raftchecks_test.go), and no log holds two membership changes
//     beyond its commit index.
//   - An entry is in the synced WAL of a quorum when it is first applied.
//   - A term has one leader, all members apply the same log, and their HashKV is equal.
//   - A member never forgets a term in which it led.
//   - Every .snap file, and the snapshot record of a stopped member's WAL, names the members at its index.
//   - Published states, answers and permission decisions match a reference model at the same index.
//   - The revision that a member serves never decreases, across restarts too.
//   - No member's notes of times make a revision older or younger than it is.
//   - The history of reads, writes and multi-key transactions is linearizable. Porcupine searches for an order; if
//     that takes too many steps, the order of the log is checked instead.
//   - A watch gets every event once, in order, in whole revisions and before a progress notification that covers it,
//     or is cancelled as compacted.
//   - No lease ends before the TTL its holder was told, counted from the request.
//   - A request is applied at most once, and never if it was refused.
//   - A write that has not left its member when its caller leaves is never applied, and is not sent again.
//   - No write times out with an unknown outcome once its member has applied a later term than its last attempt, unless
//     a snapshot hides it. This and "at most once" are also checked in forming clusters and among accidents.
//   - After healing, all requests are answered, every member is in the state serving, writes and reads, and abandoned
//     leases expire.
//   - After healing, the archive reaches the last entry. Each of its chains passes replay's Verify. Each span restores
//     the model's state at its end and at a random index, also for the cluster that a restore has replaced.
//
// Where only disks fail, and their syncs fit the request timeout:
//
//   - With a working majority, no request fails on a member whose disk is neither full nor hung, and a lease that is
//     being renewed does not end. Full disks alone end no such lease even without that majority.
//   - A leader is replaced only if its own disk is full, hung, or slower than the others and silent for two election
//     timeouts, and not by a member that is known to be full or hung. It may win again if its successor's disk hangs
//     before that has won. Elections outnumber bad disks by at most one.
//   - With a working majority, a leader whose disk is full or hung is replaced.
//
// On a bad network:
//
//   - Writes, reads and renewals succeed on every healthy member that reaches the leader, except around a change of the
//     leader or of the fault. A lease that is being renewed does not end.
//   - The healthy voter that reaches most voters, and among those the one of highest priority, comes to lead and stays.
//     Nobody else is handed leadership for placement, and a dead member causes no transfer.
//   - A transfer for placement comes at least a minute after any other transfer.
//
// In backup runs, checked on the objects that the store held at that instant:
//
//   - The revision that a member's metrics report as restorable restores the model's state, with any one of its keys.
//     Unless a clock has been wrong, the reported age is not too low.
//   - A restore by time gives the state of that time, within continuous.ClockTolerance, or names revisions that include
//     it, or says that the backup does not cover it. With right clocks, it says that only outside the spans, a calm
//     time is restored exactly, and exact answers outnumber unsure ones by four to one.
//   - No deletion removes the newest moment, or one within the longest retention that the members have published.
//   - No segment or base is encrypted to a key that a majority had replaced before its last entry.
//   - No plaintext follows an encrypted segment, or is stored beside an encrypted chain.
//   - After healing, the metrics of all members become healthy, and "latest" restores the last revision. That holds
//     too if clocks stay wrong, or if the store stays full and the retention is shortened.
//
// # Excuses
//
// exceptions_test.go describes the cases in which a checker accepts less, or a fault is withheld. Those that are limits
// of troupe also quote docs/known-limits.md. With -v, each test prints how often it has used them.
//
// # Failovers
//
// TestFailovers has short runs without a backup, in which the leader is killed, loses power, pauses, is cut off, hands
// over or stops, three times under puts and guarded writes. Every third seed is calm: nothing else goes wrong, and no
// write to a member that stays up may fail. In the others failures overlap, links misbehave, members are replaced, and
// snapshots hide writes. Proposals wait in the transport, and then return or reach a restarted member. In half of these
// runs each process is of an older version at random: it announces nothing, marks nothing, and drops marked proposals.
//
// In TestSilences whoever leads is paused or cut off eight times, for 1.05 to 1.9 election timeouts, with every other
// seed after two failures of any kind. No write fails under the pauses, and a lease that nobody renews ends. Up to
// 1.75 timeouts they cause two elections at most. The first failover stays quick, and so does that of a dead process.
// Cuts can keep the lease, so TestShortCuts bounds the share of runs in which those of up to 1.2 timeouts do.
//
// In TestStaleLeaders every acknowledged write is read back on all members. Meanwhile leaders are replaced before they
// notice it, while a follower still asks them, or just after a commit of which their successor has not heard.
//
// In TestRemovals a leader removes itself, and its links break for up to 0.8 s just as it commits that. The others
// must elect a successor.
//
// In TestConcurrentChanges one of four or five voters is down, and the others are asked at once to remove themselves or
// to add a voter. One change at least must succeed, and the cluster must keep its quorum.
//
// In TestSettings random members get new or outdated backup keys, retentions and revocation lists, also after a restore
// from before a key change. Besides the checks of a backup run, only a later list may take a revocation back. In the
// end all members must hold the same revocations, and must stop proposing although their files still differ.
//
// In TestSmallLearners a learner that asks for its promotion joins with a quota that its database exceeds, while
// leaders fail. No alarm may be raised, and the learner must be promoted only after a restart with the voters' quota.
//
// In TestLostInitialMembers a cluster grows from one member. That member loses its disk, founds the cluster again, and
// takes writes while the others are down or cut off. It may crash meanwhile. It must exit when their leader reaches it,
// and never mix the two histories. Under a leader it must take no write at all. Once it has restarted, others with
// another cluster ID are only reported. The others keep every guarantee.
//
// In TestWatchOrder a stream has a watch for each register, and must get their events in one order while leaders fail.
//
// In TestSurvivors all members crash after a user has lost its access, and the one that has acknowledged that restarts
// alone, or with --force-new-cluster. If it serves, it must refuse that user.
//
// In TestStrangers a minority has the same IDs and terms as the others, but the data of an earlier founding or of
// another backup. It must answer no linearizable read, and raft must not talk to it.
//
// In TestForcedOut one member starts with --force-new-cluster, and a supervisor restarts the others. Once they have
// been told of their removal they must not serve, also while that member is down, until the operator allows that.
//
// In TestReusedTerms a voter returns on an old volume, and helps to elect a second leader of a term. The first leader
// comes back with entries of its own. It must neither apply them nor answer a stale read, and the others must go on,
// unless they have elected it with a log that reached a voter's commit index.
//
// In TestStarts an operator slips with the flags and volumes of members without auto, and then applies the remedy, or
// makes a recovery that looks like a slip. A member must not serve after a slip that its peers or its archive can show,
// and must neither exit nor be refused otherwise. An ordinary restart asks nobody. starts_test.go has the stories.
//
// # Locks
//
// Clients call Lock, Unlock, Campaign, Proclaim and Resign through package lockqueue. They have short deadlines, long
// ones or none, and may leave just as their turn comes. They ask again with the same lease at any member, also while
// the earlier call runs. Some bring no lease, let it expire, or walk away while it lives. Steps are refused at random,
// or lose their outcome. TestLocks has short runs of four such clients and two faults. These invariants hold there and
// in TestSeeds:
//
//   - A call answers with a key only if that was first in the queue after the call's last wait.
//   - Once a call has done so, the key goes only by Unlock, Resign, a deletion or its lease's end.
//   - Only a lease that has ended is called expired, and a refusal leaves the keys as they were.
//   - A call that fails withdraws its key and revokes a granted lease, unless its member stops or stays out of reach.
//     The key may stay if another call has written it since, or if this one cannot know that its write was the last
//     that counts. A first key may also stay unless the call has created it behind another.
//   - A call never creates its key again, and does not withdraw that of a call which began after it was over.
//   - A Campaign overwrites no value that was written after it last saw the key.
//   - After healing, every waiter gets its turn.
//
// # Damaged voters
//
// In TestDamagedVoters, running members of clusters of three or five find their databases damaged. Meanwhile others are
// absent, return over a slow link, or are lost with the newest entries, and a damaged member falls behind until it
// needs a snapshot. Three runs in four add the faults above, detached members, and damage in old WAL segments.
//
//   - Once passing faults have ended, the checker reads the disks. If a majority of the voters runs, and their WALs
//     lead from a sound database to the end of the log, every sound voter writes and reads, and a lease is renewed.
//   - A damaged member leaves only when a majority of the others has what it had committed three seconds earlier.
//   - It does leave once they can do without it. After a remedy its files start, also with a snapshot among them.
//
// # Forming clusters
//
// TestForming has runs of its own, in which every member has --initial-cluster-state=auto and starts without data. A
// cluster of one to five members forms and grows to at most six, while machines crash at any step, pause, lose their
// disks one by one or all at once, and are partitioned. Answers are late or lost, and a second process takes a name.
//
//   - Two clusters never serve at once: when one is founded, no other has a quorum left, or acknowledges a later write.
//   - No cluster is founded while a listed member has data, or the backup URL an archive.
//   - A member ID runs on one disk, a member that has its data is not removed, and a learner serves no client.
//   - After healing, all machines vote and have every acknowledged write, unless a quorum of disks was lost.
//   - If each disk was lost at a moment when the cluster could spare it, the cluster keeps its quorum.
//
// These runs have no model of the log, and restore no archive.
//
// # Accidents
//
// TestAccidents runs such members with --initial-restore=latest and real archives, one for all or one each, beside a
// second cluster with the same token. Volumes are lost, missing at a start, mounted late, cloned or swapped, and
// return. Names lead to the wrong member, and the archive is away. Drills restore it under another name, or
// pass for a member of their original, which then falls silent.
//
//   - The members of one list never serve as two clusters at once.
//   - No member joins a cluster that its list does not describe, or runs on another member's data.
//   - An automatic restore has every write that any member has archived.
//   - A history that a restore has superseded does not start, keep serving or extend an archive that shows the restore.
//   - A drill writes nothing to the archive, and keeps neither its original nor itself from serving.
//   - One lost volume heals unattended, also beside a standby or a dead learner, and so does the loss of all.
//
// TestDamageAccidents damages the database or the WAL of such members, and crashes them during their repair. A damaged
// member heals with every write and keeps its files. It changes nothing without a quorum or when damage recurs, and
// never counts as empty. One whose reads fail for a while, or whose files are put right while it waits, returns under
// its own ID without a restart.
//
// A volume changes only while its process is down, and is cloned only once its database names its member. Wrong names
// misdirect questions, not raft's messages. Clocks are right.
//
// # Crashes of a single member
//
// TestCrashes starts one member several times, without a backup. Each process ends with a kill, a power loss or a clean
// stop, often just before or after a chosen disk operation, and the clock may be set back for the next. Clients do not
// wait for answers or for the member to serve. They also delete ranges, reuse lease IDs and send requests that must
// fail. Beside the invariants of the log, the states, the answers and the watches, these hold:
//
//   - After each crash the WAL opens and holds all that was applied. Its snapshot record has a whole .snap file and is
//     not ahead of the database, which is not ahead of the commit index. A clean stop saves all that was applied.
//   - A member is ready only once it has applied all that it had applied before, and no read misses an earlier write.
//   - No request times out or stays unanswered while the member runs.
//   - Old revisions, stored events, leases and their keys match the model, and no lease ends early.
//   - HashKV of a revision is the same after every restart, and in two different recoveries from the same disk.
//
// TestCrashAtEveryWrite tries each disk operation of one run in turn. In TestFullDisk the disk counts bytes and fills
// up, also before a start. The member must keep running, and take writes again soon after there is space.
//
// In TestFailedSyncs a sync fails. What it should have written stays readable, but no later sync writes it. The member
// may exit, starts again, takes writes and loses power.
//
// # Mutations
//
// TestMutations injects twelve bugs and requires that the matching checker finds each within 200 seeds.
// TestFormingMutations does the same with four, and TestAccidentMutations with eleven. TestCrashMutations leaves out
// each sync in turn, and lets the database commit without asking the WAL. TestFailoverMutations has three bugs of the
// transport. TestInjectedBugs, with the tag long, compiles nine mistakes into the rule for repeating writes, two
// into that for dropping them, three into that for recurring silences, two into that for followers' reads, and one
// into that for unknown leaders.
// TestConcurrentChangeMutations lets the leader pass every forwarded change, and TestFailedSyncMutations lets a start
// sync without writing again.
// TestInjectedRaftBugs has those for the other departures from plain raft.
// TestInjectedLockBugs compiles eleven into package lockqueue, and TestLockMutations has one more.
// TestInjectedStartBugs switches off each rule by which a start asks its peers or its archive.
// TestInjectedVoterBugs compiles six into the rules for damaged members.
//
// # Limits
//
// The gateway (tokens, its permission checks, connections), the HTTP transport with its failure detection and forwarded
// renewals, and bbolt do not run here. A waiter for the lock follows the model's events instead of a watch stream.
// Clocks do not drift. Leaked goroutines, gauges after a stop and memory bounds are not checked. In a cluster, a full
// disk refuses new files and commits, but never a write to an open WAL segment. A restore writes the WAL with the
// product's code, and edits the model database as etcdutl would.
//
// A member whose next start would find its damage again stays down, and no database is unreadable while it runs.
//
// The archive's bases are model databases of one part. They are restored by package replay, but without bbolt's page
// check, and no data directory is written. The object store has conditional writes and loses no single object; neither
// the S3 client nor the directory store runs. No request stalls for longer than the retention.
//
// # Running
//
// The default tier runs a few seeds of each kind. The build tag slow adds enough seeds for every kind of event, the
// mutations and TestCrashAtEveryWrite.
//
//	just campaign sim-cluster seed=1000 runs=5000
//	go test ./cmd/internal/clustersim -run Seeds -sim.seed=17 -sim.runs=1 -sim.log
//	go test ./cmd/internal/clustersim -run Seeds -sim.general -sim.runs=10000 -timeout 0
//	go test ./cmd/internal/clustersim -run Seeds -sim.seed=4 -sim.stride=4 -sim.runs=500
//	go test ./cmd/internal/clustersim -run Seeds -sim.seed=6 -sim.stride=8 -sim.runs=200
//	go test ./cmd/internal/clustersim -run Seeds -sim.seed=5 -sim.stride=8 -sim.runs=200
//	just campaign sim-leader-failures runs=10000
//	go test ./cmd/internal/clustersim -run Locks$ -sim.runs=10000 -timeout 0
//	go test ./cmd/internal/clustersim -run DamagedVoters -sim.runs=10000 -timeout 0
//	go test ./cmd/internal/clustersim -run Forming$ -sim.runs=2000
//	go test ./cmd/internal/clustersim -run Accidents$ -sim.runs=1000
//	go test ./cmd/internal/clustersim -run Crashes -sim.runs=5000
package clustersim
