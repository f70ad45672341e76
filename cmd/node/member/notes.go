package member

import (
	"strings"

	"github.com/rs/zerolog"

	"troupe/gateway/serving"
	"troupe/raftactor"
)

type noteKind uint8

const (
	noteUnpublished noteKind = iota
	noteAlone
	noteQuorumLost
	noteQuorumRegained
	noteSlowApply
	noteDiskFull
	noteCaughtUp
	noteRemoved
	noteStopping
	noteCutOff
	noteWaiting
	noteLearning
	noteDetached
	noteDamaged
	noteRepairing
	noteUnkept
)

func (a *actor) reportWaiting(reason string) {
	if a.cfg.Waiting != nil {
		a.cfg.Waiting(reason)
	}
}

// log writes the line of a note.
func (a *actor) log(n note) {
	const behind = "this member cannot keep up with the cluster; reporting NOT_SERVING and sending clients to " +
		"other members"
	log, raft := &a.cfg.Log, a.core.facts.Raft
	switch n.kind {
	case noteUnpublished:
		line := log.Warn().Err(n.err)
		reason := n.err.Error()
		if raft.Leader == 0 && a.cfg.ExplainNoLeader != nil {
			reason = a.cfg.ExplainNoLeader()
			line = line.Str("hint", reason)
		}
		line.Msg("could not publish this member to the cluster yet, trying again")
		a.reportWaiting("this member waits for its cluster: " + reason)
	case noteAlone:
		log.Warn().Msg("found no quorum; serving serializable reads, status and snapshots from local data, " +
			"which may be stale")
	case noteQuorumLost:
		log.Warn().Bool("disk-stalled", raft.DiskStalledTicks > 0).
			Msg("lost contact with the quorum; reporting NOT_SERVING and ending streams that need a leader")
	case noteQuorumRegained:
		log.Info().Msg("regained contact with the quorum")
	case noteSlowApply:
		log.Warn().Str("reason", "it has not applied committed entries within the request timeout").Msg(behind)
	case noteDiskFull:
		log.Warn().Str("reason", "its disk is full").Msg(behind)
	case noteCaughtUp:
		log.Info().Msg("this member has caught up with the cluster")
	case noteRemoved:
		log.Warn().Err(n.err).Msg("server error")
		log.Warn().Str("data-dir", a.cfg.DataDir).Str("wal-dir", a.cfg.WALDir).
			Str("hint", "move it aside: after another member's --force-new-cluster it may hold the only copy of some writes. "+
				`To undo such a start, see "A forced start by mistake" in docs/split.md`).
			Msg("data-dir used by this member must be removed")
	case noteStopping:
		log.Info().AnErr("error", a.core.stop.cause).AnErr("signal", a.core.stop.signal).Msg("stopping")
	case noteCutOff:
		log.Warn().Err(n.err).Msg("requests were cut off")
	case noteWaiting:
		a.logWaiting(n.err.Error())
	case noteDetached:
		log.Error().Err(n.err).Str("data-dir", a.cfg.DataDir).Msg(serving.DetachedAdvice)
	case noteDamaged:
		log.Error().Err(n.err).Msg(serving.DamagedAdvice)
	case noteRepairing:
		log.Error().Err(n.err).Msg("this member's files are damaged; it is repaired once the other members have a quorum")
	case noteUnkept:
		log.Error().Err(n.err).Msg("could not store a finding, so a restart may forget it; trying again")
	case noteLearning:
		log.Info().Msg("this member has caught up as a learner; clients use the other members until it is promoted")
	}
}

// logWaiting logs what a delayed start waits for, and passes it on to Config.Waiting.
func (a *actor) logWaiting(reason string) {
	state, text := a.core.state, "this member has no data yet"
	level := zerolog.InfoLevel
	switch state {
	case Waiting, Withheld:
		a.cfg.Log.Error().Stringer("state", state).Str("error", strings.TrimPrefix(reason, NotServing)).
			Msg("this member does not serve its data")
		a.reportWaiting(reason)
		return
	case Repairing:
		text = "this member waits for its repair"
	case Postponed:
		level = zerolog.WarnLevel
	}
	a.cfg.Log.WithLevel(level).Stringer("state", state).Str("status", reason).Msg(text)
	a.reportWaiting(text + ": " + reason)
}

// These are the values of the label "action" of the metric troupe_member_admissions_total.
const (
	actionRemoved    = "remove-predecessor"
	actionAdded      = "add-learner"
	actionAddedVoter = "add-voter"
	actionRefused    = "refuse"
)

func (a *actor) logAdmission(e admitted) {
	log, m, action := &a.cfg.Log, e.change.Member, actionAdded
	switch {
	case e.err != nil:
		action = actionRefused
		log.Warn().Str("member-name", e.name).AnErr("reason", e.err).Msg("did not admit a member that asks to join")
	case e.change.Verb == raftactor.RemoveMember:
		action = actionRemoved
		log.Warn().Str("member-name", e.name).Stringer("member-id", m.ID).Strs("peer-urls", m.PeerURLs).
			Msg("removed a member whose peer URL has been taken over by a process without data")
	case !m.IsLearner:
		action = actionAddedVoter
		log.Info().Str("member-name", e.name).Stringer("member-id", m.ID).Strs("peer-urls", m.PeerURLs).
			Msg("added a member that asks to join as a voter, because --max-learners is used up")
	default:
		log.Info().Str("member-name", e.name).Stringer("member-id", m.ID).Strs("peer-urls", m.PeerURLs).
			Msg("added a member that asks to join as a learner")
	}
	a.client.admissions.WithLabelValues(action).Inc()
}
