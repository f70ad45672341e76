package backupactor

import (
	"time"

	"troupe/actors"
	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/snapshotactor"
	"troupe/proto"
)

// state is the member's part in the archive. It changes only between two rounds.
type state uint8

const (
	// searching looks for the chain that holds the member's history, and begins one if there is none.
	searching state = iota
	// standby follows the segments of another member, and takes over when they stop.
	standby
	// writing wrote the chain's last segment, and writes the next.
	writing
)

func (s state) String() string { return [...]string{"searching", "standby", "writing"}[s] }

// facts are what the member has published. The core gets them with every message.
type facts struct {
	// now is monotonic, and wallOffset is how far the wall clock is ahead of it.
	now                    time.Time
	wallOffset             time.Duration
	ready, alone, diskFull bool
	applied                proto.Index
	databaseBytes          int64
	policy                 Policy
	// wantedKeys are those that the policy asks for.
	wantedKeys keyring
}

// timer names a timer of the core.
type timer string

const (
	// flushTimer begins a round in every flush interval.
	flushTimer timer = "flush"
	// searchTimer begins a round when a member has waited long enough for another to begin a chain.
	searchTimer timer = "await other members"
	// confirmTimer asks a quorum whether the member keeps up.
	confirmTimer timer = "confirm"
	// copyTimer checks a base for a stall or a full disk while it holds a copy of the database.
	copyTimer timer = "check copy"
	// chainTimer limits how long a base waits for the chain to reach its index.
	chainTimer timer = "await chain"
	// stopTimer limits the last round.
	stopTimer timer = "stop"
)

// message is what the core receives. All messages share one lane, so a round covers the moments sent before it.
type message interface{ actors.Sized }

// Messages from the shell, the Client and the timers.
type (
	// started is the first message.
	started struct{}
	// applied is a moment that the store has published. It may be dropped.
	applied continuous.RestorePoint
	// flush asks for a round before the next interval. It may be dropped.
	flush struct{}
	// finish asks for the last round. The effect finished answers it.
	finish struct{ reply actors.Reply[struct{}] }
	// takeBase asks for a base. The effect answer answers it.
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

// outcome is part of every job's result. Results are never dropped.
type outcome struct{ err error }

func (outcome) Size() int { return messageBytes }

// Messages that the core gives to the function of its state.
type (
	// roundBegan starts the work of a round.
	roundBegan struct{ outcome }
	// compared says what the WAL says about round.candidate.
	compared struct {
		outcome
		walMatch walMatch
	}
)

// job is an effect that does I/O beside the actor, and ends as one message.
type job interface {
	// name is shown on /debug/actors.
	name() string
}

// The jobs that run beside all others, each followed by its result.
type (
	// confirm waits until the member has applied all that a quorum has committed, and returns that moment.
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

// The jobs of a round, each followed by its result. One runs at a time.
type (
	// catchUp waits like confirm, for a member that is behind a chain.
	catchUp  struct{}
	caughtUp struct{ outcome }

	// probe reads the member's small files, and tests whether the store has conditional writes.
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

	// readHead reads the header of a chain's last segment, which is nil if there is none, and the chain's origin.
	// Its error is a continuous.ObjectError if no member may add to that segment.
	readHead struct{ chain string }
	headRead struct {
		outcome
		head   *continuous.Header
		origin continuous.Origin
	}

	// readOtherChains reads the heads of the cluster's other chains. For a member without keys it ends at the first chain
	// that is encrypted.
	readOtherChains struct {
		except string
		// maybeRestored looks for encryption in other clusters' chains too, because a restore changes the ID.
		maybeRestored bool
		keyless       bool
	}
	otherChainsRead struct {
		outcome
		heads []*continuous.Header
		// encrypted names such a chain of this cluster, and encryptedForeign one of another.
		encrypted, encryptedForeign string
	}

	// follow reads the headers after a segment, until an error or followMax.
	follow   struct{ after *continuous.Header }
	followed struct {
		outcome
		// exchanged says that a segment has been replaced by a sound one. The chain that the store now has may be whole.
		exchanged bool
		headers   []*continuous.Header
	}

	// checkHead tests that a segment is still stored. With joinable it also tests what the segment continues, because a
	// writer's second attempt may have put the same segment into another store.
	checkHead struct {
		head     *continuous.Header
		joinable bool
	}
	headChecked struct{ outcome }

	// compareWAL reads the WAL from a segment's anchor up to an index.
	compareWAL struct {
		segment *continuous.Segment
		through proto.Index
	}
	walCompared struct {
		outcome
		differs bool
	}

	// propose commits a request that changes nothing, and returns the moments before and after it.
	propose  struct{}
	proposed struct {
		outcome
		before, after continuous.RestorePoint
	}

	// buildSegment fills a draft from the WAL, compresses and encrypts it. An empty series gets a new ID.
	buildSegment struct {
		draft
		keys keyring
	}
	segmentBuilt struct {
		outcome
		object continuous.Object
	}

	// uploadSegment stores a segment between two checks of the one before it, unless that is nil. So no segment is added
	// to another store or to the pruned past, and none counts that did get there.
	uploadSegment struct {
		object continuous.Object
		after  checkHead
		// contested says that another member may write the same name, so that the store is probed first.
		contested bool
	}
	segmentUploaded struct{ outcome }

	// saveChainList replaces the member's list of chains.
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

// The jobs of a maintenance pass, each followed by its result. One runs at a time, beside that of a round.
type (
	// checkChain describes the end of a chain. Its error is a continuous.ObjectError if that lacks the head.
	checkChain struct {
		head *continuous.Header
		// listed are the chains that it also lists in full.
		listed []chainRef
	}
	chainChecked struct {
		outcome
		chain *continuous.Tail
		// latest is why a restore of the latest moment would not give this history, although the chain is sound.
		latest  error
		listing listing
	}

	// copyDatabase opens and checks a snapshot, and draws the ID of a base that begins at a wall time. The shell keeps the
	// snapshot until the effect releaseCopy.
	copyDatabase   struct{ wall time.Time }
	databaseCopied struct {
		outcome
		snapshot snapshotactor.Snapshot
		id       string
		at       continuous.RestorePoint
		bytes    int64
	}

	// uploadBase stores an object of a base with a range of the snapshot, which is empty for the last object.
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

	// discardBase deletes a base that has failed. Pruning deletes what it leaves.
	discardBase   struct{ chain, id string }
	baseDiscarded struct{ outcome }

	// prune carries out the plans whose successor is sound. known has the content of each, by checksum. The job reads
	// those that are unread, and returns the map.
	prune struct {
		plans []continuous.Pruning
		known map[string]content
		// retention is for the log.
		retention time.Duration
	}
	pruned struct {
		outcome
		known map[string]content
	}

	// checkOldChains describes those of the chains that exist. Its result may have both chains and an error.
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

// Abort implements actors.Aborter: nobody else would close the snapshot.
func (m databaseCopied) Abort(error) {
	if m.snapshot != nil {
		_ = m.snapshot.Close() // it was only read
	}
}

// copyReleased ends the job of the effect releaseCopy. The core does not wait for it.
type copyReleased struct{ outcome }

// effect is what the core asks of the shell, which executes effects in order.
type effect interface{ isEffect() }

type (
	run    struct{ job job }
	cancel struct {
		job   job
		cause error
	}
	// arm replaces the timer of that name.
	arm struct {
		timer timer
		after time.Duration
	}
	disarm struct{ timer timer }
	// releaseCopy closes the snapshot of the base, even while a job that reads it is blocked.
	releaseCopy struct{}
	// retain asks the WAL to keep the entries after an index.
	retain  struct{ after proto.Index }
	entered struct{ state state }
	publish struct{ status status }
	// count adds to the metrics.
	count    struct{ failures, gaps, writtenBytes int }
	finished struct{}
	// baseResponse answers the oldest requests for a base.
	baseResponse struct {
		requests int
		base     *continuous.Header
		err      error
	}
	// note is a log line. Its kind decides which fields are set.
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
