package raftactor

import "time"

func (a *raftActor) noteLeader(e noteLeader) {
	switch {
	case e.leader == 0:
		a.log.Warn().Uint64("term", uint64(e.term)).Msg("no leader")
	case e.self:
		a.log.Info().Uint64("term", uint64(e.term)).Msg("this member leads")
	default:
		a.log.Info().Uint64("term", uint64(e.term)).Stringer("leader", e.leader).
			Str("leader-name", a.core.Members().NameOf(e.leader)).Msg("leader elected")
	}
}

func (a *raftActor) noteFailover(e noteFailover) {
	a.metrics.fastFailovers.Inc()
	a.log.Warn().Stringer("leader", e.leader).Str("leader-name", a.core.Members().NameOf(e.leader)).
		Msg("the leader closed its connections and refuses new ones; electing another at once")
}

// noteSpace writes the two lines of a full disk that concern clients.
func (a *raftActor) noteSpace(e noteSpace) {
	if e.refused {
		a.log.Error().Int64("room-bytes", e.bytes).Msg("the disk of the log is full, writes are refused; " +
			"reads, watches and leases go on unless it falls behind; free space on it and writes go on by themselves")
	} else {
		a.log.Info().Msg("the log has room again, writes are taken")
	}
}

func (a *raftActor) noteSlowLeader(e noteSlowLeader) {
	a.log.Warn().Stringer("to", e.to).Str("to-name", a.core.Members().NameOf(e.to)).
		Stringer("silent-for", a.duration(e.silent)).Stringer("others-commit-within", a.duration(e.others)).
		Msg("the WAL's disk is much slower than those of the other voters; handing leadership over")
}

func (a *raftActor) noteStall(e noteStall) {
	if e.ticks > 0 {
		a.log.Warn().Int("ticks", e.ticks).Stringer("silent-for", a.duration(e.ticks)).
			Msg("the disk of the log is stalled, new work is refused")
	} else {
		a.log.Info().Msg("the disk of the log answers again")
	}
}

func (a *raftActor) duration(ticks int) time.Duration { return time.Duration(ticks) * a.tickInterval }
