package member

import (
	"time"

	"troupe/actors"
	"troupe/cmd/node/autobootstrap"
	"troupe/gateway/serving"
	"troupe/proto"
)

// State is a stage of a member's life.
type State uint8

// The states. DESIGN.md shows the transitions.
const (
	// Starting checks the local data.
	Starting State = iota
	// Joining publishes the member's name and URLs through the log and settles the cluster version.
	Joining
	// Serving serves clients.
	Serving
	// Degraded has lost contact with the quorum or cannot keep up, and sends clients elsewhere.
	Degraded
	// HandingOver gives up leadership.
	HandingOver
	// Draining lets the clients leave.
	Draining
	// Stopped has no clients left. The other actors may stop now.
	Stopped

	// Searching has no data, and asks the listed members whether they know of a cluster. It comes before Starting, as do
	// the next two.
	Searching
	// Bootstrapping has found all of them empty, and asks once more before it founds or restores the cluster.
	Bootstrapping
	// Enrolling asks a leader to admit this member.
	Enrolling
	// Learning comes after Joining. It keeps clients away until the member votes.
	Learning
	// Detached has left raft because its files are no longer at their path. It serves only local calls, such as Snapshot.
	Detached

	// Waiting could not tell the condition of its files, and looks again. It comes before Starting, as do the next two.
	Waiting
	// Withheld has sound files that must not be served: they are another member's, or the archive has newer data.
	Withheld
	// Repairing has damaged files, and waits until its cluster has admitted it under a new ID.
	Repairing
	// Damaged has lost its database while running. It only votes and appends, until the others can do without it.
	Damaged
	// Postponed has no data, and waits until it may found its cluster without auto. It comes before Starting.
	Postponed
)

var stateNames = [...]string{"starting", "joining", "serving", "degraded", "handing-over", "draining", "stopped",
	"searching", "founding", "enrolling", "learning", "detached", "waiting", "withheld", "repairing", "damaged",
	"postponed"}

func (s State) String() string { return stateNames[s] }

// searches reports whether the member asks its peers for a cluster.
func (s State) searches() bool {
	return s == Searching || s == Bootstrapping || s == Enrolling || s == Repairing
}

// delayed reports whether the member's files are not open, and it waits for something.
func (s State) delayed() bool { return s.searches() || s == Waiting || s == Withheld || s == Postponed }

// stops reports whether the stop has begun.
func (s State) stops() bool { return s == HandingOver || s == Draining || s == Stopped }

// Task is work that may wait, and runs as a job. At most one of each kind runs at a time.
type Task uint8

// The tasks. An error of the first four ends the member, except that Publish is repeated unless its request is invalid.
const (
	// CheckData checks the data of a restarted member.
	CheckData Task = iota
	// Publish makes one attempt to apply the member's name and client URLs. No read can be answered from the state before
	// a restart once such an entry is applied.
	Publish
	// SettleVersion waits until the cluster has a version.
	SettleVersion
	// Prepare is the last work before clients are served.
	Prepare
	// PollVersions asks the peers which etcd version they implement.
	PollVersions
	// HandOver transfers leadership.
	HandOver
	// Withdraw hands leadership over, and stops what a Detached or Damaged member must not run. CheckReplaceable then
	// repeats, until its error says that the member may stop.
	Withdraw
	CheckReplaceable
	// goAway and closeClients are the methods of Clients.
	goAway
	closeClients
	// confirm makes one read round. Knowing a leader proves too little: a learner never forgets its leader, nor does a
	// follower that hears it but cannot answer.
	confirm
	// tryOpen and askBackup are the methods of Opener. keep is Config.Keep.
	tryOpen
	askBackup
	keep
	// query asks the listed members, and enroll a leader. findBackup looks into the backup URL. accept keeps the
	// member's ID and the source of the new cluster.
	query
	enroll
	findBackup
	accept
	// restore is AutoBootstrap.RestoreCluster.
	restore
	// admit makes one change for a candidate.
	admit
	// firstPeriodicJob is the first of Config.PeriodicJobs; the others follow.
	firstPeriodicJob
)

var jobNames = [firstPeriodicJob]string{"check data", "publish", "settle version", "prepare", "poll versions",
	"hand over",
	"leave raft", "look for a quorum", "move clients", "close clients", "confirm quorum", "look at the files",
	"ask the archive", "store a finding", "ask peers", "ask leader", "look for a backup", "keep the ID", "restore",
	"admit a member"}

// Facts are what raft and the store have published.
type Facts struct {
	Raft *proto.RaftStatus
	// Members and Applied are the store's. Members is nil until the first configuration is known.
	Members *proto.Membership
	Applied proto.Index
	// SyncingVote says that an election waits for this member's disk.
	SyncingVote bool
	// DatabaseBlocked says that so much waits for the database's full disk that apply may have stopped.
	DatabaseBlocked bool
	// MayServeAlone says that the data may be served without a quorum, once it is checked.
	MayServeAlone bool

	// caller is AutoBootstrap.Caller, the only fact of a member without data.
	caller string
}

// timer names a timer of the core. Arming it again replaces it.
type timer struct {
	kind timerKind
	task Task
}

type timerKind uint8

const (
	tickTimer timerKind = iota
	// taskTimer ends the pause before a task runs again.
	taskTimer
	graceTimer
	relayTimer
)

type message interface{ isMessage() }

type (
	// observed begins each turn.
	observed struct{ Facts }
	// begin says that the ports are served. The core does nothing before it.
	begin struct {
		clients Clients
		cfg     *Config
	}
	// leave asks for the stop, because of a failure or a signal.
	leave struct {
		cause, signal error
		// atOnce says that the member must not serve until its clients have left.
		atOnce bool
	}
	// detach says that the member's files are no longer at their path.
	detach struct{ cause error }
	// reported is a finding of a running member. cause, unless nil, is the error that the member would stop with.
	reported struct {
		proto.Finding
		cause error
	}
	// archiveAnswered says that the object store has answered askBackup since the last turn.
	archiveAnswered struct{}
	due             struct{ timer }
	// ended is the end of a task.
	ended struct {
		task Task
		err  error
		// confirm sets index, and peerApplied if another voter has applied run.overdue.
		index, peerApplied proto.Index
		// query and enroll set replies. Every task of the search sets filled if the data directory is no longer empty.
		replies []autobootstrap.Reply
		filled  bool
		// findBackup sets archive.
		backup BackupSearchResult
		// admit sets the change that it has made.
		change autobootstrap.Change
		// look sets decision, and keep the finding that it was given.
		decision Decision
		finding  proto.Finding
	}
	// asked is a peer's question. It may be dropped, and is answered once otherwise.
	asked struct {
		autobootstrap.Question
		reply actors.Reply[*autobootstrap.Response]
	}
)

func (observed) isMessage()        {}
func (begin) isMessage()           {}
func (leave) isMessage()           {}
func (detach) isMessage()          {}
func (reported) isMessage()        {}
func (archiveAnswered) isMessage() {}
func (due) isMessage()             {}
func (ended) isMessage()           {}
func (asked) isMessage()           {}

// Abort implements actors.Aborter.
func (m asked) Abort(err error) { m.reply.Fail(err) }

type effect interface{ isEffect() }

type (
	entered struct{ State }
	// run starts a task, whose context ends after limit unless that is 0.
	run struct {
		task  Task
		limit time.Duration
		// brief ends goAway after briefWait.
		brief bool
		// overdue is the index that confirm first asks the other voters about, or 0.
		overdue proto.Index
		// question is what query and enroll send to urls. accept, restore and admit use its sender.
		question autobootstrap.Question
		urls     []string
		// found is what accept and restore act on.
		found *autobootstrap.Finding
		// autoBootstrap is what the tasks of the search use.
		autoBootstrap *AutoBootstrap
		// learnt is for look, and finding for keep.
		learnt  Learnt
		finding proto.Finding
	}
	// cancel ends the context of a task.
	cancel struct {
		task  Task
		cause error
	}
	arm struct {
		timer
		after time.Duration
	}
	publish struct{ serving.Readiness }
	// shed ends the streams that do not outlast the published loss of the quorum or the leader.
	shed struct{}
	// note is a log line.
	note struct {
		kind noteKind
		err  error
	}
	// count is Config.Count.
	count struct{ proto.Finding }
	// respond without an answer says that the member does not serve its data.
	respond struct {
		to    actors.Reply[*autobootstrap.Response]
		reply *autobootstrap.Response
	}
	// explain publishes what a delayed start waits for.
	explain struct{ reason string }
	// planned ends the search of Search, or the looks of Open.
	planned struct {
		plan autobootstrap.Plan
		err  error
	}
	// admitted logs and counts a change for a candidate, or its refusal.
	admitted struct {
		name   string
		change autobootstrap.Change
		err    error
	}
)

func (entered) isEffect()  {}
func (run) isEffect()      {}
func (cancel) isEffect()   {}
func (arm) isEffect()      {}
func (publish) isEffect()  {}
func (shed) isEffect()     {}
func (note) isEffect()     {}
func (count) isEffect()    {}
func (respond) isEffect()  {}
func (explain) isEffect()  {}
func (planned) isEffect()  {}
func (admitted) isEffect() {}
