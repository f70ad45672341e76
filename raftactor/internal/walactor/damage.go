package walactor

import (
	"context"
	"errors"
	"fmt"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/wal"
)

// walDamaged reports damage that a read for a follower or the Tail has met. The member goes on, because its state does
// not come from the segments while it runs. The next read repeats a report that found the mailbox full.
type walDamaged struct{ damage *wal.LogDamage }

// walUnreadable reports in the same way that such a read has failed. That is no damage yet: a job reads the part again.
type walUnreadable struct{ failure *wal.ReadFailure }

// walReread is that job's report. damage is nil if the part could be read, or nothing else could.
type walReread struct{ damage *wal.LogDamage }

func (walDamaged) walMessage()    {}
func (walUnreadable) walMessage() {}
func (walReread) walMessage()     {}

// reportDamage tells the wal actor if err is damage or a failed read, and returns whether it is damage.
func reportDamage(err error, tell func(Message) error) bool {
	if failure, ok := errors.AsType[*wal.ReadFailure](err); ok && proto.IsIOFailure(err) {
		_ = tell(walUnreadable{failure})
	}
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

// onUnreadable tells a bad sector from a passing fault. A bad sector fails each time, while other blocks can be read.
// If the whole disk is away, the segment stays unknown, and the next failed read begins anew. One job runs at a time.
func (a *walActor) onUnreadable(m walUnreadable) {
	if a.rereading {
		return
	}
	a.rereading = true
	d := a.cfg.Disk
	a.self.Go(actors.Job[Message]{Name: "reread", Run: func(ctx context.Context) Message {
		for range rereads {
			actors.Progress(ctx)
			if actors.Pause(ctx, rereadPause) != nil || !proto.IsIOFailure(m.failure.Repeat(d)) {
				return walReread{}
			}
			if !m.failure.OthersReadable(d) {
				return walReread{}
			}
		}
		return walReread{&wal.LogDamage{File: m.failure.File, Offset: m.failure.Offset,
			Reason: fmt.Sprintf("it has been unreadable for %v, while other blocks can be read: %v", rereads*rereadPause,
				m.failure.Err)}}
	}})
}

func (a *walActor) onReread(m walReread) {
	a.rereading = false
	if m.damage != nil {
		a.onDamaged(walDamaged(m))
	}
}
