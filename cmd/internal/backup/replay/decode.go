package replay

import (
	"context"
	"fmt"
	"iter"
	"sync"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/buildinfo"
	"troupe/proto"
	"troupe/raftactor"
)

const (
	// A chunk is large enough to hide the hand-over to the store, and small enough to let compactions keep up.
	chunkEntriesMax = 1024
	chunkBytesMax   = 1 << 20
	// chunksAhead is how many decoded chunks may wait.
	chunksAhead = 4
)

// chunk is consecutive entries of one segment, or none. The segment's End is never in the middle of one.
type chunk struct {
	segment  *continuous.Header // nil if it could not be read
	commands []proto.Command
	details  []detail // one for each command
	// reached says that the target's time or index excludes what follows.
	reached bool
	// err is what follows the commands.
	err error
}

// detail is what a command lacks of its entry.
type detail struct {
	time       time.Time
	bytes      int
	membership *proto.Membership // after the entry
}

// decoder turns the segments after a base into chunks, up to a target's time or index.
type decoder struct {
	backup continuous.Backup
	from   start
	target Target
	// floor is an entry that a base proves to be older than the target's time. An entry's own time may be late, so the
	// result would otherwise depend on the base.
	floor      proto.Index
	membership *proto.Membership
}

// chunks decodes in a goroutine, ahead of the caller.
func (d *decoder) chunks(ctx context.Context) iter.Seq[chunk] {
	return func(yield func(chunk) bool) {
		ctx, cancel := context.WithCancel(ctx)
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		decoded := make(chan chunk, chunksAhead)
		send := func(c chunk) bool {
			select {
			case decoded <- c:
				return c.err == nil && !c.reached
			case <-ctx.Done():
				return false
			}
		}
		running.Go(func() {
			defer close(decoded)
			for segment, err := range d.backup.Segments(ctx, d.from.base, d.from.Last) {
				if err != nil {
					send(chunk{err: err})
				} else if !d.decode(segment, send) {
					return
				}
			}
		})
		for c := range decoded {
			if !yield(c) {
				return
			}
		}
	}
}

func (d *decoder) decode(segment *continuous.Batch, send func(chunk) bool) bool {
	c, bytes, s := chunk{segment: segment.Header}, 0, segment.Segment
	for e := range segment.Entries() {
		index := proto.Index(e.GetIndex())
		c.reached = d.target.Index != 0 && index > d.target.Index || d.late(index, e.Time) && index > d.floor
		if c.reached {
			return send(c)
		}
		command, membership, err := raftactor.ReplayEntry(e.Entry, d.membership, buildinfo.Compatible)
		if err != nil {
			c.err = unreplayable(segment.Name, err)
			return send(c)
		}
		if c.commands == nil {
			size := min(s.Last-index+1, chunkEntriesMax)
			c.commands, c.details = make([]proto.Command, 0, size), make([]detail, 0, size)
		}
		c.commands, d.membership = append(c.commands, command), membership
		c.details = append(c.details, detail{e.Time, len(e.GetData()), membership})
		bytes += len(e.GetData())
		if index == s.End.Index || len(c.commands) == chunkEntriesMax || bytes >= chunkBytesMax {
			if !send(c) {
				return false
			}
			c, bytes = chunk{segment: segment.Header}, 0
		}
	}
	c.reached = s.End.Index == s.Last && s.Last >= d.floor && d.passed(s.End)
	return send(c)
}

func (d *decoder) late(index proto.Index, t time.Time) bool {
	return !d.target.Time.IsZero() && d.target.compare(continuous.RestorePoint{Index: index, Time: t}) < 0
}

// passed reports whether a moment is after the target's time, even if it has the target's state.
func (d *decoder) passed(m continuous.RestorePoint) bool {
	return d.late(m.Index, m.Time) || d.target.located && m.Index >= d.target.high.Index && m.Time.After(d.target.Time)
}

func unreplayable(segment string, err error) error {
	return &continuous.ObjectError{Name: segment, Err: fmt.Errorf("cannot be replayed: %w", err)}
}
