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
	// Starting means that the member opens and checks its local data.
	Starting State = iota
	// Joining means that the member proposes an entry with its name and URLs, and waits for a cluster version.
	Joining
	// Serving means that the member serves clients.
	Serving
	// Degraded means that the member has lost contact with the quorum or cannot keep up, and sends clients elsewhere.
	Degraded
	// HandingOver means that the member has begun to stop, and transfers leadership if it leads.
	HandingOver
	// Draining means that the stopping member lets its clients leave.
	Draining
	// Stopped means that the member has no clients left, so the other actors may stop.
	Stopped

	// Searching means that the member has no data, and asks the members of --initial-cluster whether they know a cluster.
	// Searching, Bootstrapping and Enrolling come before the data is opened in Starting.
	Searching
	// Bootstrapping means that the member has found all listed members empty. It asks them once more, and then bootstraps
	// or restores the cluster.
	Bootstrapping
	// Enrolling means that the member asks a leader to add it to the cluster.
	Enrolling
	// Learning means that the member has joined as a learner, and keeps clients away until it is promoted. Learning comes
	// after Joining.
	Learning
	// Detached means that the member has left raft, because its files are no longer at their path. It serves only calls
	// that need no other member, such as Snapshot.
	Detached

	// Waiting means that the member could not tell whether its files may be served, and will make another start attempt.
	// Waiting, Withheld and Repairing come before the data is opened in Starting.
	Waiting
	// Withheld means that the member's files are intact, but must not be served. Either they belong to another member, or
	// the continuous backup shows that they are outdated.
	Withheld
	// Repairing means that the member's files are corrupt, and it waits until its cluster has admitted it under a new ID.
	Repairing
	// Damaged means that the running member's database has become corrupt or unreadable. The member only votes and appends
	// entries, until the other members can do without it.
	Damaged
	// Postponed means that the member has no data, and must not bootstrap the cluster of its flags yet. It does not occur
	// with --initial-cluster-state=auto, and comes before the data is opened in Starting.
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

// delayed reports whether the start is held up: the member's files are not open, and the member waits for something.
func (s State) delayed() bool { return s.searches() || s == Waiting || s == Withheld || s == Postponed }

// stops reports whether the member has begun to stop.
func (s State) stops() bool { return s == HandingOver || s == Draining || s == Stopped }

// Task is work that may wait, and runs as a job. At most one of each kind runs at a time.
type Task uint8

// The tasks. An error from CheckData, SettleVersion or Prepare stops the member. A failed Publish is repeated, unless
// endPublish finds that a retry cannot help.
const (
	// CheckData checks the data of a restarted member.
	CheckData Task = iota
	// Publish makes one attempt to commit and apply an entry with the member's name and client URLs. A member that has
	// applied this entry has also applied every write from before its start, so it cannot serve older data.
	Publish
	// SettleVersion waits until the cluster has a version.
	SettleVersion
	// Prepare does the last work before clients are served.
	Prepare
	// PollVersions asks the peers which etcd version they implement.
	PollVersions
	// HandOver transfers leadership.
	HandOver
	// Withdraw gives up leadership, and stops the actors that a member must not run once its files have left their path
	// (Detached) or its database is corrupt (Damaged). After that, CheckReplaceable runs repeatedly. That task returns an
	// error once the member may stop.
	Withdraw
	CheckReplaceable
	// goAway calls Clients.GoAway, and closeClients calls Clients.Stop.
	goAway
	closeClients
	// confirm runs one ReadIndex round, to check that the member is in contact with a quorum. Knowing a leader does not
	// prove that. A learner never forgets its leader, and neither does a follower that receives the leader's heartbeats
	// while its own messages are lost.
	confirm
	// tryOpen and askBackup call the methods of Opener. keep calls Config.Keep, which stores a finding.
	tryOpen
	askBackup
	keep
	// query asks the members of --initial-cluster for their state. enroll asks a leader to admit this member. findBackup
	// reads the backup at --backup-url. accept durably stores the member's ID, and which backup, if any, the new cluster
	// begins from.
	query
	enroll
	findBackup
	accept
	// restore calls AutoBootstrap.RestoreCluster.
	restore
	// admit runs on a leader, and makes one membership change for a member that asks to join.
	admit
	// firstPeriodicJob is the task of Config.PeriodicJobs[0]. Job i has the task firstPeriodicJob+i.
	firstPeriodicJob
)

var jobNames = [firstPeriodicJob]string{"check data", "publish", "settle version", "prepare", "poll versions",
	"hand over",
	"leave raft", "look for a quorum", "move clients", "close clients", "confirm quorum", "look at the files",
	"ask the archive", "store a finding", "ask peers", "ask leader", "look for a backup", "keep the ID", "restore",
	"admit a member"}

// Facts are the state that raft and the store have published. The actor reads them at the start of each turn.
type Facts struct {
	Raft *proto.RaftStatus
	// Members and Applied come from the store. Members is nil until the first membership is known.
	Members *proto.Membership
	Applied proto.Index
	// SyncingVote is true while an election waits for this member's disk.
	SyncingVote bool
	// DatabaseBlocked is true if the database's disk is full, and so much data waits to be written that the store may have
	// stopped applying entries.
	DatabaseBlocked bool
	// MayServeAlone is true if the member may serve stale reads without a quorum, once its data has been checked.
	MayServeAlone bool

	// caller is the result of AutoBootstrap.Caller. It is the only field that is set while the member searches.
	caller string
}

// timer identifies a timer of the core. Arming a timer that is already armed replaces the earlier deadline.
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
	// observed gives the core the current Facts. It is the first message of each turn.
	observed struct{ Facts }
	// begin is sent by Client.Begin once the member's ports are served. Until then, the core only opens the files or
	// searches for a cluster.
	begin struct {
		clients Clients
		cfg     *Config
	}
	// leave asks the member to stop, because of a failure (cause) or a signal.
	leave struct {
		cause, signal error
		// atOnce makes the member stop serving immediately, instead of serving its clients until they have left.
		atOnce bool
	}
	// detach is sent by Client.Detach when the member's files are no longer at their path.
	detach struct{ cause error }
	// reported is sent by Client.Report when a running member finds a fault in its files. If the finding stops the member,
	// cause is the error to stop with. A nil cause stands for the finding's Reason.
	reported struct {
		proto.Finding
		cause error
	}
	// archiveAnswered means that the backup's object store has responded to the task askBackup since the last turn.
	archiveAnswered struct{}
	due             struct{ timer }
	// ended is sent when the job of a task has returned.
	ended struct {
		task Task
		err  error
		// The task confirm sets index to the confirmed index. It sets peerApplied to run.overdue if another voter has applied
		// that index.
		index, peerApplied proto.Index
		// The tasks query and enroll set replies. Every task of the search sets filled if the data directory is no longer
		// empty.
		replies []autobootstrap.Reply
		filled  bool
		// The task findBackup sets backup.
		backup BackupSearchResult
		// The task admit sets change to the membership change that it has made.
		change autobootstrap.Change
		// The task tryOpen sets decision. The task keep sets finding to the finding that it was given to store.
		decision Decision
		finding  proto.Finding
	}
	// asked carries a peer's question, and is sent by Client.Respond. A full mailbox may drop the message. Otherwise it
	// gets exactly one reply.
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
	// run starts a task. The task's context ends after limit, unless limit is 0.
	run struct {
		task  Task
		limit time.Duration
		// brief makes the task goAway end after briefWait.
		brief bool
		// overdue, unless 0, makes the task confirm first ask whether another voter has applied this index.
		overdue proto.Index
		// question is sent to urls by the tasks query and enroll. The tasks accept, restore and admit use question.From.
		question autobootstrap.Question
		urls     []string
		// found is the result of the round of questions that the tasks accept and restore act on.
		found *autobootstrap.Finding
		// autoBootstrap provides the functions that the tasks of the search call.
		autoBootstrap *AutoBootstrap
		// learnt is the argument of the task tryOpen, and finding is the argument of the task keep.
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
	// shed calls serving.State.Shed, which ends the client streams that need the quorum or the leader that was lost.
	shed struct{}
	// note writes a log line.
	note struct {
		kind noteKind
		err  error
	}
	// count calls Config.Count.
	count struct{ proto.Finding }
	// respond replies to a peer's question. A nil reply is sent as errNotServing.
	respond struct {
		to    actors.Reply[*autobootstrap.Response]
		reply *autobootstrap.Response
	}
	// explain sets the result of Client.Waiting, which describes what a delayed start waits for.
	explain struct{ reason string }
	// planned ends the start attempts or the search for a cluster. It delivers the result of Client.AwaitPlan and
	// Client.AwaitOpened.
	planned struct {
		plan autobootstrap.Plan
		err  error
	}
	// admitted logs and counts a membership change that a leader has made for a member that asks to join. If err is set,
	// it logs and counts the refusal instead.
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
