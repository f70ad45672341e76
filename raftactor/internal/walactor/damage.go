package walactor

import (
	"errors"
	"fmt"

	"troupe/proto"
	"troupe/raftactor/internal/wal"
)

// walDamaged reports damage that a read for a follower or the Tail has met. The member goes on, because its state does
// not come from the segments while it runs. The next read repeats a report that found the mailbox full.
type walDamaged struct{ damage *wal.LogDamage }

func (walDamaged) walMessage() {}

// reportDamage tells the wal actor if err is damage, and returns whether it is.
func reportDamage(err error, tell func(Message) error) bool {
	damage, ok := errors.AsType[*wal.LogDamage](err)
	if ok {
		_ = tell(walDamaged{damage})
	}
	return ok
}

func (a *walActor) onDamaged(m walDamaged) {
	if !a.cfg.Log.Abandon(m.damage) {
		return
	}
	a.cfg.Logger.Error().Err(m.damage).
		Msg("a WAL segment is damaged; the member goes on, and the next writes make it obsolete. Check the disk")
	if a.cfg.Found != nil {
		a.cfg.Found(proto.Finding{Kind: proto.SegmentDamaged, File: m.damage.File,
			Place: fmt.Sprintf("byte %d", m.damage.Offset), Reason: m.damage.Error()})
	}
}
