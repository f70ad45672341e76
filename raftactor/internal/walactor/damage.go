package walactor

import (
	"context"
	"errors"
	"fmt"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/wal"
)

// walDamaged tells the wal actor that a read for a follower or for the continuous backup (Tail) has found corruption in
// a segment. The member keeps running, because it does not read its own state from the segments after its start. If the
// mailbox is full, the report is dropped, and the next read of that part repeats it.
type walDamaged struct{ damage *wal.LogDamage }

// walUnreadable tells the wal actor that a read for a follower or for the continuous backup (Tail) has failed with an
// I/O error. That does not count as corruption yet. A background job first reads the same part again.
type walUnreadable struct{ failure *wal.ReadFailure }

// walReread is the result of the job that rereads a part of a segment after an I/O error. damage is nil if the part
// could be read after all, or if no other block could be read either.
type walReread struct{ damage *wal.LogDamage }

func (walDamaged) walMessage()    {}
func (walUnreadable) walMessage() {}
func (walReread) walMessage()     {}

// reportDamage notifies the wal actor if err is corruption or a failed read. It returns true only for corruption.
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

// onUnreadable starts a job that distinguishes a bad sector from a transient fault. A bad sector fails on every read
// while other blocks can be read, and is reported as corruption. If the whole disk is unavailable, the job reports
// nothing about the segment, and the next failed read starts a new job. Only one job runs at a time.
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
