package mirror

// Applications may move to the copy while the mirror still runs. Its next transaction moves the checkpoint past their
// writes, so a key's revision alone no longer tells who has written it. But the mirror knows its own revisions, and the
// gaps between them are everybody else's. If it has written at 10 and at 14, a key of revision 12 is not its own.
//
// Most gaps are writes outside the prefix. So while there are gaps, the mirror watches the prefix, and forgets those
// that have left no event. It never waits for that watch: the conditions of its writes (conditions.go) and the gaps in
// its checkpoint cover what the watch has not reached. The first event of somebody else has one of two effects:
//
//   - With --prune the whole prefix is the mirror's, so a comparison judges the write.
//   - Without it, others may have their own keys there, and write faster than the link can carry. The watch ends.

import (
	"context"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	// gapsMax bounds the gaps in memory, and storedGapsMax those in a checkpoint. The oldest and the newest stay.
	gapsMax       = 4096
	storedGapsMax = 16
	// ownKeysMax keeps history.own at about 20 MiB. Beyond it, the mirror trusts all that was written so far.
	ownKeysMax = 400_000
	// watchLinger is how long the watch outlasts the last gap. It brings back every value that the mirror writes.
	watchLinger = 10 * time.Second
)

// gap is the first and the last of some revisions of the destination that others have made.
type gap [2]int64

func (g gap) has(revision int64) bool { return g[0] <= revision && revision <= g[1] }

// gaps are in ascending order.
type gaps []gap

// find returns the index of the gap with a revision, or else of the next one.
func (gs gaps) find(revision int64) (index int, found bool) {
	index, _ = slices.BinarySearchFunc(gs, revision, func(g gap, revision int64) int { return int(g[1] - revision) })
	return index, index < len(gs) && gs[index].has(revision)
}

func (gs gaps) has(revision int64) bool {
	_, found := gs.find(revision)
	return found
}

// between returns the gaps with one more for the revisions between two, if there are any.
func (gs gaps) between(earlier, later int64) gaps {
	if earlier == 0 || later <= earlier+1 {
		return gs
	}
	return append(gs, gap{earlier + 1, later - 1})
}

// ends returns a copy of at most n gaps: the oldest and the newest.
func (gs gaps) ends(n int) gaps {
	if len(gs) <= n {
		return slices.Clone(gs)
	}
	return slices.Concat(gs[:n/2], gs[len(gs)-n/2:])
}

// history says who has made the destination's revisions. Each of them is at most the next: trusted, watched, last.
type history struct {
	// trusted is a revision up to which others have changed no key that the source has.
	trusted int64
	// watched is the revision up to which the watch has nothing more to tell.
	watched int64
	// last is the latest revision that is accounted for.
	last int64
	// gaps may hold others' writes under the prefix.
	gaps gaps
	// own has the revisions of the mirror's puts after trusted, by the hash of the key.
	own map[uint64]int64
	// shared means that others write under the prefix.
	shared bool
	// proven are revisions that hold no key of others. provenance.go says what for.
	proven gaps
	// forgotten is a revision up to which gaps were dropped, so that the watch may take others' writes for the mirror's.
	forgotten int64
}

func historyFrom(revision int64, older gaps) history {
	return history{trusted: revision, watched: revision, last: revision, gaps: older}
}

// restart begins again at a revision. What is proven stays true.
func (h *history) restart(revision int64, older gaps) {
	proven := h.proven
	*h = historyFrom(revision, older)
	h.proven = proven
}

var keySeed = maphash.MakeSeed()

// ownPut returns the revision at which the mirror has last put a key, or 0 if it does not remember.
func (h *history) ownPut(key []byte) int64 { return h.own[maphash.Bytes(keySeed, key)] }

// wrote notes a revision of the mirror.
func (h *history) wrote(revision int64, changes []change) {
	if revision <= h.last { // the destination has gone back
		*h = historyFrom(revision, nil)
		return
	}
	adjacent := revision == h.last+1
	if h.gaps = h.gaps.between(h.last, revision); len(h.gaps) > gapsMax {
		h.gaps = h.gaps.ends(gapsMax / 2)
		h.forgotten = revision
	}
	h.proven = h.proven.with(gap{revision, revision})
	if adjacent && h.watched == h.last {
		h.pass(revision)
	}
	h.last = revision
	if len(h.own) >= ownKeysMax {
		maps.DeleteFunc(h.own, func(_ uint64, put int64) bool { return put <= h.trusted })
		if len(h.own) >= ownKeysMax/2 {
			h.trusted = revision
			h.watched = revision
		}
	}
	if h.trusted == revision {
		h.own = nil
		return
	}
	if h.own == nil {
		h.own = map[uint64]int64{}
	}
	for _, c := range changes {
		switch key := maphash.Bytes(keySeed, c.key); {
		case c.deletes:
			delete(h.own, key)
		case c.redundant:
			h.own[key] = c.seen
		default:
			h.own[key] = revision
		}
	}
}

// pass notes that nobody else has written under the prefix after watched, up to a revision.
func (h *history) pass(revision int64) {
	if revision <= h.watched {
		return
	}
	first, cut := h.gaps.find(h.watched)
	if cut && (h.trusted != h.watched || h.gaps[first][1] == h.watched) { // this watch has not seen its beginning
		first++
	}
	end, _ := h.gaps.find(revision + 1)
	h.gaps = slices.Delete(h.gaps, first, max(first, end))
	h.proven = h.proven.with(gap{max(h.watched, h.forgotten) + 1, revision})
	if h.trusted == h.watched {
		h.trusted = revision
	}
	h.watched = revision
	h.last = max(h.last, revision)
}

// see takes a response of the watch, and reports whether it has somebody else's write. No write may be on its way.
func (h *history) see(r *pb.WatchResponse) (foreign bool) {
	if r.CompactRevision != 0 { // the gaps before it stay, and so does trusted
		h.watched = max(h.watched, r.CompactRevision-1)
		h.gaps = h.gaps.between(h.last, h.watched+1)
		h.last = max(h.last, h.watched)
	}
	if r.Created || r.Canceled || r.CompactRevision != 0 {
		return false
	}
	reached := r.Header.GetRevision()
	for _, event := range r.Events {
		reached = event.Kv.ModRevision
		if reached > h.watched && (reached > h.last || h.gaps.has(reached)) && !IsCheckpoint(event.Kv.Key) {
			h.pass(reached - 1)
			return true
		}
	}
	h.pass(reached)
	return false
}

// lookout is the watch of the destination's prefix.
type lookout struct {
	// watch is nil unless a stream is open, which cancel ends.
	watch          *watch
	cancel         context.CancelFunc
	opened, needed time.Time
}

func (l *lookout) close() {
	if l.watch != nil {
		l.cancel()
		l.watch = nil
	}
}

var errOthersWrite = fmt.Errorf("somebody else has written to the copy: %w", errAgain)

// watchCopy takes what the watch has delivered, and opens or ends it. A stream that fails is opened again.
func (m *mirror) watchCopy(ctx context.Context) error {
	l, h := &m.lookout, &m.history
	if m.ends() || h.shared {
		return nil
	}
	if h.watched < m.destination.revision {
		l.needed = time.Now()
		if l.watch == nil && time.Since(l.opened) >= pollInterval {
			ctx, l.cancel = context.WithCancel(context.WithoutCancel(ctx))
			l.watch = m.destination.watchFrom(ctx, h.watched+1)
			l.opened = l.needed
		}
	} else if time.Since(l.needed) > watchLinger {
		l.close()
	}
	for l.watch != nil {
		select {
		case r, open := <-l.watch.responses:
			if !open {
				l.close()
				return nil
			}
			l.watch.release(r)
			h.shared = h.see(r)
			if h.shared || r.Canceled || r.CompactRevision != 0 {
				l.close()
			}
		default:
			return nil
		}
	}
	if h.shared && m.prune {
		return errOthersWrite
	}
	return nil
}

// recordWrite keeps the revision that has stopped the mirror in the checkpoint, so that further starts stop too.
func (m *mirror) recordWrite(ctx context.Context, revision int64) {
	stored := m.storedGaps()
	index, found := stored.find(revision)
	if revision == 0 || revision > m.savedAt || found {
		return
	}
	next := m.saved
	next.Others = slices.Insert(stored, index, gap{revision, revision})
	next.Previous = m.savedAt
	m.record(ctx, next)
}
