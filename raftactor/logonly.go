package raftactor

import (
	"troupe/proto"
	"troupe/raftactor/internal/raftcore"
)

// LoseMachine tells raft that the state machine (Config.Machine) has failed and will apply nothing more. Raft then
// gives it no further entry or snapshot. The member keeps voting and appending entries. If it leads, it serves
// followers from its WAL and transfers leadership. LoseMachine never blocks.
func (c *Client) LoseMachine() { c.complete(&raftcore.MachineLost{}) }

// Members returns the membership that raft currently uses. Unlike the state machine's membership, it stays up to date
// after LoseMachine.
func (c *Client) Members() *proto.Membership { return c.members.Load() }

// AppendedBytes returns about how many bytes raft has appended to the WAL since the start. It never blocks.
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
