package raftactor

import (
	"troupe/proto"
	"troupe/raftactor/internal/raftcore"
)

// LoseMachine says that Config.Machine will publish nothing more. It is given no further entry or snapshot, and the
// member goes on voting and appending, serves followers from its WAL, and hands leadership on. It never waits.
func (c *Client) LoseMachine() { c.complete(&raftcore.MachineLost{}) }

// Members returns the membership that raft follows. Unlike the machine's, it stays current after LoseMachine.
func (c *Client) Members() *proto.Membership { return c.members.Load() }

// AppendedBytes returns about how much raft has appended to the WAL since the start. It never waits.
func (c *Client) AppendedBytes() int64 { return c.appended.Load() }

func (a *raftActor) noteLogOnly(e raftcore.NoteLogOnly) {
	name := a.core.Members().NameOf(e.Member)
	if !e.Stranded {
		a.log.Info().Stringer("to", e.Member).Str("to-name", name).
			Msg("this member leads without a database; handing leadership over")
		return
	}
	a.log.Warn().Stringer("remote-peer-id", e.Member).Str("remote-peer-name", name).
		Msg("a member needs older entries than this WAL holds, and this member has no database to send it. " +
			"Start the other members, or run `troupectl doctor`")
}
