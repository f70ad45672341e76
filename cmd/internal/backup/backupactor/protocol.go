package backupactor

import (
	"time"

	"troupe/actors"
	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/snapshotactor"
	"troupe/proto"
)

// state is the member's role in the continuous backup. It changes only between two rounds.
type state uint8

const (
	// A searching member looks for the chain that holds its cluster's timeline, and begins a chain if there is none.
	searching state = iota
	// A standby reads the segments that another member writes, and takes over when no more segments appear.
	standby
	// A writing member wrote the chain's last segment, and will write the next segment too.
	writing
)

func (s state) String() string { return [...]string{"searching", "standby", "writing"}[s] }

// facts is a sample of the clock and of the member's current state. The core does no I/O, so it gets the facts with
// every message.
type facts struct {
	// now is the monotonic time, and wallOffset is how far the wall clock is ahead of now.
	now                    time.Time
	wallOffset             time.Duration
	ready, alone, diskFull bool
	applied                proto.Index
	databaseBytes          int64
	policy                 Policy
	// wantedKeys are the encryption keys that the member should use under policy. The next round adopts them.
	wantedKeys keyring
}

// timer names a timer of the core.
type timer string

const (
	// flushTimer begins a round in every flush interval.
	flushTimer timer = "flush"
	// searchTimer begins a round when a member without encryption keys has waited long enough for another member to
	// begin a chain; see waitsForEncryptedChain.
	searchTimer timer = "await other members"
	// confirmTimer starts the next check with a quorum that the member has applied all committed entries.
	confirmTimer timer = "confirm"
	// copyTimer checks for a stalled upload or a full disk while a base backup holds a copy of the database.
	copyTimer timer = "check copy"
	// chainTimer limits how long a base backup waits for the chain's segments to reach the base backup's raft index.
	chainTimer timer = "await chain"
	// stopTimer limits how long the final rounds may take when the actor stops.
	stopTimer timer = "stop"
)

// message is an input of core, the actor's state machine. All messages share one queue and so stay in order. So a
// round, which is one cycle of backup work, covers every report of applied entries (type applied) that was queued
// before the message that began the round.
type message interface{ actors.Sized }

// Messages from the shell (the type actor), the Client and the timers.
type (
	// started is the first message.
	started struct{}
	// applied reports that the MVCC store has applied the entries up to an index, with the revision and the time. It
	// may be dropped.
	applied continuous.RestorePoint
	// flush asks for a round without waiting for the next flush interval. It may be dropped.
	flush struct{}
	// finish asks for the final rounds before the actor stops. The effect finished sends the reply.
	finish struct{ reply actors.Reply[struct{}] }
	// takeBase asks for a base backup. The effect baseResponse sends the reply.
	takeBase struct {
		reply actors.Reply[*continuous.Header]
	}
	due struct{ timer timer }
)

func (started) Size() int  { return messageBytes }
func (applied) Size() int  { return messageBytes }
func (flush) Size() int    { return messageBytes }
func (finish) Size() int   { return messageBytes }
func (takeBase) Size() int { return messageBytes }
func (due) Size() int      { return messageBytes }

// Abort implements actors.Aborter.
func (m finish) Abort(err error) { m.reply.Fail(err) }

// Abort implements actors.Aborter.
func (m takeBase) Abort(err error) { m.reply.Fail(err) }

// outcome is embedded in every job's result, and has the job's error. Results are never dropped.
type outcome struct{ err error }

func (outcome) Size() int { return messageBytes }

// Messages that the core passes to its own handler for the current state: core.searching, core.standby or core.writing.
type (
	// roundBegan starts the work of a round.
	roundBegan struct{ outcome }
	// compared has the result of comparing the segment round.candidate with the member's WAL.
	compared struct {
		outcome
		walMatch walMatch
	}
)

// job describes I/O that the core asks for with the effect run. The job runs in the background, and its result returns
// to the core as one message.
type job interface {
	// name is shown on /debug/actors.
	name() string
}

// These jobs may run concurrently with all others. The type after each job is its result.
type (
	// confirm waits until the member has applied all entries that the cluster has committed, like a linearizable read.
	// Its result has the time at which the wait began, and the member's restore point after the wait.
	confirm   struct{}
	confirmed struct {
		outcome
		asked time.Time
		at    continuous.RestorePoint
	}

	saveOrigin  struct{ kind continuous.OriginKind }
	originSaved struct{ outcome }

	saveMemory  struct{ memory memory }
	memorySaved struct{ outcome }
)

func (confirm) name() string    { return "confirm quorum" }
func (saveOrigin) name() string { return "save origin" }
func (saveMemory) name() string { return "save memory" }

// The jobs of a round, which run one at a time. The type after each job is its result.
type (
	// catchUp waits until the member has applied all entries that the cluster has committed. It runs when a chain ends
	// with entries that the member has not applied.
	catchUp  struct{}
	caughtUp struct{ outcome }

	// probe reads the member's local state files (Config.ChainList, MemoryFile and OriginFile), and tests whether the
	// object store supports conditional writes.
	probe  struct{}
	probed struct {
		outcome
		joined    []chainRef
		memory    memory
		bootstrap continuous.OriginKind
		exclusive bool
	}

	listChains   struct{}
	chainsListed struct {
		outcome
		names []string
	}

	// readHead reads the header of a chain's last segment (the head), and the chain's continuous.Origin, which records how
	// the cluster began. The result's head is nil if the chain has no segment. The error is a continuous.ObjectError if
	// the head is unusable, so that no member may append to the chain.
	readHead struct{ chain string }
	headRead struct {
		outcome
		head   *continuous.Header
		origin continuous.Origin
	}

	// readOtherChains reads the last segment's header in each of the cluster's chains, except the chain named except, and
	// in at most chainsMax chains. keyless is set for a member without encryption keys, and makes the job stop at the
	// first encrypted chain.
	readOtherChains struct {
		except string
		// maybeRestored makes the job also look for encrypted chains of other clusters. This cluster may have been
		// restored from such a chain, because a restore changes the cluster ID.
		maybeRestored bool
		keyless       bool
	}
	otherChainsRead struct {
		outcome
		heads []*continuous.Header
		// encrypted is the name of an encrypted chain of this cluster, and encryptedForeign is the name of an encrypted
		// chain of another cluster. Both are set only for a member without encryption keys.
		encrypted, encryptedForeign string
	}

	// follow reads the headers of the segments that follow the segment after. It stops at the first error, such as a
	// missing segment, or after followMax headers.
	follow   struct{ after *continuous.Header }
	followed struct {
		outcome
		// exchanged is set if the object store has a different but valid segment in place of a segment that the member
		// has read. The chain that is now in the object store may be intact, so the member does not mark it as broken.
		exchanged bool
		headers   []*continuous.Header
	}

	// checkHead checks that the object store still has the segment head. If joinable is set, it also checks that head
	// belongs to the chain in this object store (continuous.Backup.CheckJoinable). Finding head does not prove that: if
	// another volume was mounted at the backup's URL, a retried upload may have put the same segment there too.
	checkHead struct {
		head     *continuous.Header
		joinable bool
	}
	headChecked struct{ outcome }

	// compareWAL compares a segment's header with the member's WAL. It reads the WAL from the segment's anchor, which
	// is the chain's last entry with a request, up to the index through.
	compareWAL struct {
		segment *continuous.Segment
		through proto.Index
	}
	walCompared struct {
		outcome
		differs bool
	}

	// propose commits a request that changes nothing. Its result has the member's restore points before and after the
	// request.
	propose  struct{}
	proposed struct {
		outcome
		before, after continuous.RestorePoint
	}

	// buildSegment reads the entries for a draft segment from the WAL, and compresses and encrypts them. If the draft's
	// header has no series ID, the job generates a new one.
	buildSegment struct {
		draft
		keys keyring
	}
	segmentBuilt struct {
		outcome
		object continuous.Object
	}

	// uploadSegment stores a segment. Before and after the upload, it checks that the object store has the previous
	// segment, after.head, which is nil only for a chain's first segment.
	//
	// The first check keeps the segment out of an object store that has been replaced, and out of a part of the chain
	// that has been pruned. If either happens during the upload, the second check fails, so that the member does not
	// count the segment as stored.
	uploadSegment struct {
		object continuous.Object
		after  checkHead
		// contested is set if another member may upload a segment of the same name. The job then first checks that the
		// object store still supports conditional writes.
		contested bool
	}
	segmentUploaded struct{ outcome }

	// saveChainList replaces the list, in the data directory, of the chains that the member has joined.
	saveChainList  struct{ joined []chainRef }
	chainListSaved struct{ outcome }
)

func (catchUp) name() string         { return "catch up" }
func (readOtherChains) name() string { return "survey chains" }
func (probe) name() string           { return "probe store" }
func (listChains) name() string      { return "list chains" }
func (readHead) name() string        { return "read head" }
func (follow) name() string          { return "follow chain" }
func (checkHead) name() string       { return "check head" }
func (compareWAL) name() string      { return "compare WAL" }
func (propose) name() string         { return "propose" }
func (buildSegment) name() string    { return "build segment" }
func (uploadSegment) name() string   { return "upload segment" }
func (saveChainList) name() string   { return "save chain list" }

// The jobs of a maintenance pass. They run one at a time, but concurrently with the jobs of a round. The type after
// each job is its result.
type (
	// checkChain lists the chain of the segment head from its newest base backup on. The error is a
	// continuous.ObjectError if the object store no longer has head.
	checkChain struct {
		head *continuous.Header
		// listed are chains that the job also lists in full, to detect restore points that have vanished.
		listed []chainRef
	}
	chainChecked struct {
		outcome
		chain *continuous.Tail
		// latest is set if this chain is intact, but a restore of the backup's latest restore point would fail, or
		// would restore another timeline than this chain's.
		latest  error
		listing listing
	}

	// copyDatabase opens a snapshot of the database for a base backup, and checks the snapshot. It also generates the base
	// backup's ID, which contains the wall time wall. The actor keeps the snapshot open until its state machine, core,
	// emits the effect releaseCopy.
	copyDatabase   struct{ wall time.Time }
	databaseCopied struct {
		outcome
		snapshot snapshotactor.Snapshot
		id       string
		at       continuous.RestorePoint
		bytes    int64
	}

	// uploadBase stores one object of a base backup. For a part, offset and bytes select a range of the database
	// snapshot. For the last object, which marks the base backup as complete, bytes is 0.
	uploadBase struct {
		header        continuous.Header
		offset, bytes int64
		keys          keyring
	}
	baseUploaded struct {
		outcome
		header *continuous.Header
		stored int
	}

	// discardBase deletes the objects of a failed base backup. Pruning later deletes any objects that remain.
	discardBase   struct{ chain, id string }
	baseDiscarded struct{ outcome }

	// prune deletes the objects that plans select. It skips a plan whose Successor, the base backup that replaces the
	// deleted ones, is corrupt. known has the results of earlier checks of those successors, by checksum. The job reads
	// and checks each successor that has not been read yet, and returns the updated map.
	prune struct {
		plans []continuous.Pruning
		known map[string]content
		// retention is used only in the log message about the deletion.
		retention time.Duration
	}
	pruned struct {
		outcome
		known map[string]content
	}

	// checkOldChains reads the end of each named chain that still exists. If only some chains can be read, the result
	// has both those chains and an error.
	checkOldChains   struct{ chains []string }
	oldChainsChecked struct {
		outcome
		chains []*continuous.Tail
	}
)

func (checkChain) name() string     { return "check chain" }
func (copyDatabase) name() string   { return "copy database" }
func (uploadBase) name() string     { return "upload base" }
func (discardBase) name() string    { return "discard base" }
func (prune) name() string          { return "prune" }
func (checkOldChains) name() string { return "check old chains" }

// Abort implements actors.Aborter. It closes the snapshot if the actor stops before it receives this result, because
// nothing else would close it.
func (m databaseCopied) Abort(error) {
	if m.snapshot != nil {
		_ = m.snapshot.Close() // the snapshot was only read, so an error loses nothing
	}
}

// copyReleased is the result of the job that closes the snapshot for the effect releaseCopy. The core ignores it.
type copyReleased struct{ outcome }

// effect is an action that the core returns for the shell (the type actor) to execute. The shell executes effects in
// order.
type effect interface{ isEffect() }

type (
	run    struct{ job job }
	cancel struct {
		job   job
		cause error
	}
	// arm starts a timer, and replaces any running timer of the same name.
	arm struct {
		timer timer
		after time.Duration
	}
	disarm struct{ timer timer }
	// releaseCopy closes the database snapshot of the current base backup, even if a job that uses the snapshot is
	// blocked.
	releaseCopy struct{}
	// retain asks the WAL to keep the entries after an index.
	retain  struct{ after proto.Index }
	entered struct{ state state }
	publish struct{ status status }
	// count adds to the metrics.
	count    struct{ failures, gaps, writtenBytes int }
	finished struct{}
	// baseResponse responds to the oldest waiting takeBase messages. requests is their number.
	baseResponse struct {
		requests int
		base     *continuous.Header
		err      error
	}
	// note writes a line to the server log. Which of the other fields are set depends on kind.
	note struct {
		kind   noteKind
		chain  string
		object *continuous.Header
		reason string
		took   time.Duration
		err    error
	}
)

func (run) isEffect()          {}
func (cancel) isEffect()       {}
func (arm) isEffect()          {}
func (disarm) isEffect()       {}
func (releaseCopy) isEffect()  {}
func (retain) isEffect()       {}
func (entered) isEffect()      {}
func (publish) isEffect()      {}
func (count) isEffect()        {}
func (finished) isEffect()     {}
func (baseResponse) isEffect() {}
func (note) isEffect()         {}
