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
	// These limits make a chunk large enough that the cost of passing it to the store does not matter, and small enough
	// that compactions can keep up.
	chunkEntriesMax = 1024
	chunkBytesMax   = 1 << 20
	// chunksAhead is how many decoded chunks may wait to be executed.
	chunksAhead = 4
)

// chunk holds zero or more consecutive decoded entries of one segment. A chunk never continues past the entry for which
// the segment's header records a revision (Segment.End), so the replay can check its own revision there.
type chunk struct {
	segment  *continuous.Header // nil if the segment could not be read
	commands []proto.Command
	details  []detail // one for each command
	// reached is set if the entries after this chunk are beyond the target's time or index.
	reached bool
	// err is the error that stopped the decoding after the chunk's commands.
	err error
}

// detail holds the data of a raft entry that its proto.Command does not include.
type detail struct {
	time       time.Time
	bytes      int
	membership *proto.Membership // the membership after the entry
}

// decoder turns the segments after a base backup into chunks, up to a target's time or index.
type decoder struct {
	backup continuous.Backup
	from   start
	target Target
	// floor is the index of the newest base backup that is not after the target. Entries up to floor are always replayed,
	// even if their recorded times are after the target's time. Those times may be too late, so without floor the result
	// would depend on which base backup the replay starts from.
	floor      proto.Index
	membership *proto.Membership
}

// chunks yields the decoded chunks. A goroutine decodes them ahead of the caller.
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

// passed reports whether the restore point m is after the target's time. Unlike late, it is also true if m has the same
// state as the target, but a later time.
func (d *decoder) passed(m continuous.RestorePoint) bool {
	return d.late(m.Index, m.Time) || d.target.located && m.Index >= d.target.high.Index && m.Time.After(d.target.Time)
}

func unreplayable(segment string, err error) error {
	return &continuous.ObjectError{Name: segment, Err: fmt.Errorf("cannot be replayed: %w", err)}
}
