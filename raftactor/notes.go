package raftactor

import (
	"time"

	"troupe/proto"
	"troupe/raftactor/internal/raftcore"
)

// noted records what was last written to the server log.
type noted struct {
	leader                 proto.MemberID
	lastLeader             proto.MemberID // keeps its value while there is no leader
	lateRead, timedOutRead time.Time
}

// noteSlowReads logs etcd's two warnings about a slow ReadIndex, which operators' scripts count. Like etcd, it logs
// each warning once for each timeout, and not for each read.
func (a *raftActor) noteSlowReads(tally raftcore.Tally) {
	now := a.lastTick
	retry := a.duration(a.core.ReadRetryTicks())
	if tally.LateReads && now.Sub(a.noted.lateRead) >= retry {
		a.noted.lateRead = now
		a.log.Warn().Stringer("retry-timeout", retry).Msg("waiting for ReadIndex response took too long, retrying")
	}
	if tally.SlowReads > 0 && now.Sub(a.noted.timedOutRead) >= a.cfg.RequestTimeout {
		a.noted.timedOutRead = now
		a.log.Warn().Stringer("timeout", a.cfg.RequestTimeout).
			Msg("timed out waiting for read index response (local node might have slow network)")
	}
}

// noteLeaderAsEtcd logs the lines by which operators' scripts count elections. In etcd they come from raft.Node, which
// troupe does not use.
func (a *raftActor) noteLeaderAsEtcd(e raftcore.NoteLeader) {
	self := a.cfg.Meta.Member
	before := a.noted.leader
	a.noted.leader = e.Leader
	switch {
	case e.Leader == 0:
		a.log.Info().Msgf("raft.node: %v lost leader %v at term %d", self, before, e.Term)
	case before == 0:
		a.log.Info().Msgf("raft.node: %v elected leader %v at term %d", self, e.Leader, e.Term)
	default:
		a.log.Info().Msgf("raft.node: %v changed leader from %v to %v at term %d", self, before, e.Leader, e.Term)
	}
}

// noteLeaderChange logs "leader changed", a phrase that operators' scripts count. etcd logs it as the error of the
// reads that a leader change interrupts. troupe's reads survive a leader change, so the change itself is logged.
func (a *raftActor) noteLeaderChange(leader proto.MemberID) {
	if leader == 0 {
		return
	}
	if before := a.noted.lastLeader; before != 0 && before != leader {
		a.log.Info().Stringer("from", before).Stringer("to", leader).Msg("leader changed")
	}
	a.noted.lastLeader = leader
}

func (a *raftActor) noteLeader(e raftcore.NoteLeader) {
	a.noteLeaderAsEtcd(e)
	a.noteLeaderChange(e.Leader)
	switch {
	case e.Leader == 0:
		a.log.Warn().Uint64("term", uint64(e.Term)).Msg("no leader")
	case e.Self:
		a.log.Info().Uint64("term", uint64(e.Term)).Msg("this member leads")
	default:
		a.log.Info().Uint64("term", uint64(e.Term)).Stringer("leader", e.Leader).
			Str("leader-name", a.core.Members().NameOf(e.Leader)).Msg("leader elected")
	}
}

func (a *raftActor) noteFailover(e raftcore.NoteFailover) {
	a.client.metrics.fastFailovers.Inc()
	a.log.Warn().Stringer("leader", e.Leader).Str("leader-name", a.core.Members().NameOf(e.Leader)).
		Msg("the leader closed its connections and refuses new ones; electing another at once")
}

func (a *raftActor) noteElectionBackoff() {
	a.log.Warn().Stringer("tolerated-silence", a.duration(2*a.cfg.ElectionTicks)).
		Str("hint", "look for CPU starvation, paused processes or packet loss, or raise --election-timeout").
		Msg("leaders keep falling silent and coming back; waiting longer before the next election")
}

// noteSpace logs that writes are rejected because the WAL's disk is full, or that they are accepted again.
func (a *raftActor) noteSpace(e raftcore.NoteSpace) {
	if e.Refused {
		a.log.Error().Int64("room-bytes", e.Bytes).Msg("the disk of the log is full, writes are refused; " +
			"reads, watches and leases go on unless it falls behind; free space on it and writes go on by themselves")
	} else {
		a.log.Info().Msg("the log has room again, writes are taken")
	}
}

func (a *raftActor) noteSlowLeader(e raftcore.NoteSlowLeader) {
	a.log.Warn().Stringer("to", e.To).Str("to-name", a.core.Members().NameOf(e.To)).
		Stringer("silent-for", a.duration(e.Silent)).Stringer("others-commit-within", a.duration(e.Others)).
		Msg("the WAL's disk is much slower than those of the other voters; handing leadership over")
}

func (a *raftActor) noteStall(e raftcore.NoteStall) {
	if e.Ticks > 0 {
		a.log.Warn().Int("ticks", e.Ticks).Stringer("silent-for", a.duration(e.Ticks)).
			Msg("the disk of the log is stalled, new work is refused")
	} else {
		a.log.Info().Msg("the disk of the log answers again")
	}
}

func (a *raftActor) duration(ticks int) time.Duration {
	return time.Duration(ticks) * a.cfg.TickInterval
}
