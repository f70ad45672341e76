package member

import (
	"time"

	"troupe/gateway/serving"
	"troupe/proto"
)

// State is a stage of a member's life.
type State uint8

// The states. ARCHITECTURE.md shows the transitions.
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
)

var stateNames = [...]string{"starting", "joining", "serving", "degraded", "handing-over", "draining", "stopped"}

func (s State) String() string { return stateNames[s] }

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
	// goAway and closeClients are the methods of Clients.
	goAway
	closeClients
	// confirm makes one read round. Knowing a leader proves too little: a learner never forgets its leader, nor does a
	// follower that hears it but cannot answer.
	confirm
	// firstDuty is the first of Config.Duties; the others follow.
	firstDuty
)

var jobNames = [firstDuty]string{"check data", "publish", "settle version", "prepare", "poll versions", "hand over",
	"move clients", "close clients", "confirm quorum"}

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
	begin struct{ clients Clients }
	// leave asks for the stop, because of a failure or a signal.
	leave struct{ cause, signal error }
	due   struct{ timer }
	// ended is the end of a task. Only confirm sets index, and outrun if another voter has applied run.overdue.
	ended struct {
		task          Task
		err           error
		index, outrun proto.Index
	}
)

func (observed) isMessage() {}
func (begin) isMessage()    {}
func (leave) isMessage()    {}
func (due) isMessage()      {}
func (ended) isMessage()    {}

type effect interface{ isEffect() }

type (
	entered struct{ State }
	// run starts a task, whose context ends after limit unless that is 0.
	run struct {
		task  Task
		limit time.Duration
		// overdue is the index that confirm first asks the other voters about, or 0.
		overdue proto.Index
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
)

func (entered) isEffect() {}
func (run) isEffect()     {}
func (cancel) isEffect()  {}
func (arm) isEffect()     {}
func (publish) isEffect() {}
func (shed) isEffect()    {}
func (note) isEffect()    {}
