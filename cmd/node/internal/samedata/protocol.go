package samedata

import (
	"time"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

type message interface{ isMessage() }

type (
	// observed carries the member's current state. The actor passes it to the core before each batch of messages.
	observed struct {
		// members is nil until the first configuration is applied.
		members *proto.Membership
		applied proto.Index
		// replaying is true while entries that were committed before the start have not all been applied. They may still
		// change the membership.
		replaying bool
		// responseTimeout is how long a running peer may take to respond to a comparison request.
		responseTimeout time.Duration
	}
	// heard reports that raft has dropped a message from a peer whose data has not been compared yet. A full mailbox may
	// drop heard, because the peer sends more messages.
	heard struct{ peer proto.MemberID }
	// questioned reports that a peer has sent this member a comparison request. A full mailbox may drop it, because the
	// peer repeats the request.
	questioned struct{ peerapi.Comparer }
	// compared is the result of a comparison that an ask effect has started.
	compared struct {
		peer proto.MemberID
		// run is the run ID in the peer's response, or "" if the peer has not responded. assumed is the run ID that this
		// member expected, from ask.run.
		run, assumed  string
		cannotCompare bool
		// blind is true if either side has lost its database. farBehind is true if this member has compacted the peer's
		// current revision.
		blind, farBehind bool
		// listsAsStarted is true if the peer's member list has client URLs for this member, which shows that this member has
		// run before.
		listsAsStarted bool
		// late is true if the request was sent before the peer was known to run, and both sides have since passed the
		// revision in the request. The result is then outdated.
		late bool
		// usersPending is true if the users could not be compared, because one side has yet to apply a change to them.
		usersPending bool
		// proof describes how the data differs. It is "" if no difference was found.
		proof string
		// lower is the smaller of the two members' applied indexes. higher holds the greater of their indexes and the greater
		// of their revisions.
		lower  proto.Index
		higher position
		// agreedAt is the revision at which the data was found to be equal, or 0.
		agreedAt proto.Revision
	}
	// called reports that a member of another cluster, with the peer URL url, has tried to connect. A full mailbox may
	// drop it, because that member keeps trying.
	called struct{ url string }
	// callerAnswered is the result of an askCaller effect. otherCluster is set only if the caller's cluster has a quorum
	// and lists this member.
	callerAnswered struct {
		early bool
		otherCluster
	}
	// awaited is sent once, by Client.Await, when the member has caught up. The actor replies when the member may serve.
	awaited struct{ reply actors.Reply[struct{}] }
	due     struct{ timer }
)

func (observed) isMessage()       {}
func (heard) isMessage()          {}
func (questioned) isMessage()     {}
func (compared) isMessage()       {}
func (called) isMessage()         {}
func (callerAnswered) isMessage() {}
func (awaited) isMessage()        {}
func (due) isMessage()            {}

// Abort implements actors.Aborter.
func (m awaited) Abort(err error) { m.reply.Fail(err) }

// otherCluster is another cluster that serves and lists this member, with the peer URL of one of its members.
type otherCluster struct {
	cluster proto.ClusterID
	url     string
}

// timer identifies one of the actor's timers. Arming a timer that is already armed replaces its deadline.
type timer struct {
	kind timerKind
	peer proto.MemberID
}

type timerKind uint8

const (
	// retryTimer ends the pause before the next comparison with a peer.
	retryTimer timerKind = iota
	// admitTimer limits the wait for the first response of a peer that is known to run. serveTimer limits the wait for
	// comparisons before the member serves.
	admitTimer
	serveTimer
	// listenTimer ends a sole voter's wait for connections from another cluster. callersTimer ends the pause before the
	// same caller may be queried again.
	listenTimer
	callersTimer
	// otherClusterTimer stops the reporting of another cluster that lists this member, once that cluster has stopped
	// responding.
	otherClusterTimer
)

type effect interface{ isEffect() }

type (
	// ask is the effect that starts a data comparison with a peer.
	ask struct {
		peer proto.Member
		// run, level and agreedAt are copied from the core's record of the peer. contradicts equals run if the peer is known
		// to have different data, and is "" otherwise.
		run, contradicts string
		level            proto.Index
		agreedAt         proto.Revision
		// unheard is true if the peer has the state unchecked, and so is not known to be running.
		unheard bool
		// users is true if users, roles and permissions must be compared too.
		users bool
	}
	// askCaller is the effect that queries a member of another cluster, to check whether that cluster lists this member.
	askCaller struct {
		url  string
		self proto.Member
		// early is true if this member waits for the result before it serves. empty is true if, in addition, this member has
		// bootstrapped its cluster in this run.
		early, empty bool
	}
	arm struct {
		timer
		after time.Duration
	}
	// publish replaces the results for each peer that Client reports to raft and to the peers.
	publish struct{ peers map[proto.MemberID]peerResult }
	// noteDifference logs that a peer has different data and is shut out of raft.
	noteDifference struct{ peerResult }
	// noteOtherCluster reports another cluster that lists this member, in the log and in a metric. Its zero value ends the
	// report.
	noteOtherCluster struct{ otherCluster }
	// release lets the member serve.
	release struct{}
	// stop shuts the member down, because its data is not the data of its cluster.
	stop struct{ cause error }
)

func (ask) isEffect()              {}
func (askCaller) isEffect()        {}
func (arm) isEffect()              {}
func (publish) isEffect()          {}
func (noteDifference) isEffect()   {}
func (noteOtherCluster) isEffect() {}
func (release) isEffect()          {}
func (stop) isEffect()             {}

// peerResult is the published result of the comparison with one peer. name, run and proof are set only if the peer has
// different data.
type peerResult struct {
	dataStatus       proto.PeerDataStatus
	name, run, proof string
	// agreedRun is the peer's run ID if its data was found to be the same, and "" otherwise.
	agreedRun string
}
