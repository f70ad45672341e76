package mirror

// This file tracks which revisions of the destination other clients have made.
//
// Applications may fail over to the copy in the destination while the mirror still runs. The mirror's next transaction
// rewrites the checkpoint, the key in which it records its progress. The checkpoint is then newer than their writes, so
// comparing a key's revision with the checkpoint's does not show who has written the key. But the mirror remembers the
// revisions of its own writes, and the gaps between those belong to other clients. If the mirror has written at
// revisions 10 and 14, a key with the ModRevision 12 is not from the mirror.
//
// Most gaps are harmless writes outside the prefix. So while there are gaps, a mirror without --once or --dry-run
// watches the prefix in the destination, and forgets each gap for which the watch has no event. The mirror never waits
// for that watch. Until the watch has caught up, the conditions on the mirror's writes (conditions.go) and the gaps in
// the checkpoint protect the copy.
//
// The effect of the first event from another client depends on --prune:
//   - With --prune, the whole prefix belongs to the mirror. So the mirror compares all keys of both sides again, and
//     stops if it would undo that client's write.
//   - Without --prune, other clients may keep their own keys under the prefix, and may write them faster than the link
//     to the mirror can carry the events. So the mirror only ends the watch.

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
	// gapsMax limits the number of gaps in memory, and storedGapsMax the number in a checkpoint. If there are more, the
	// oldest and the newest gaps are kept.
	gapsMax       = 4096
	storedGapsMax = 16
	// ownKeysMax limits history.own to about 20 MiB. If the map is full and cannot be shrunk enough, the mirror empties
	// it, and moves history.trusted past all writes so far.
	ownKeysMax = 400_000
	// watchLinger is how long the watch of the destination stays open after it has caught up. The watch does not stay open
	// for good, because it sends every value that the mirror writes back over the link.
	watchLinger = 10 * time.Second
)

// gap is an inclusive range of the destination's revisions, given as its first and last revision. It usually stands for
// revisions that other clients have made.
type gap [2]int64

func (g gap) has(revision int64) bool { return g[0] <= revision && revision <= g[1] }

// gaps is a list of revision ranges in ascending order.
type gaps []gap

// find returns the index of the gap that contains revision. If no gap does, it returns false and the index of the next
// gap after revision.
func (gs gaps) find(revision int64) (index int, found bool) {
	index, _ = slices.BinarySearchFunc(gs, revision, func(g gap, revision int64) int { return int(g[1] - revision) })
	return index, index < len(gs) && gs[index].has(revision)
}

func (gs gaps) has(revision int64) bool {
	_, found := gs.find(revision)
	return found
}

// between appends a gap for the revisions strictly between earlier and later. It returns gs unchanged if there are no
// such revisions, or if earlier is 0.
func (gs gaps) between(earlier, later int64) gaps {
	if earlier == 0 || later <= earlier+1 {
		return gs
	}
	return append(gs, gap{earlier + 1, later - 1})
}

// ends returns a copy of gs with at most n gaps. If there are more, it keeps the n/2 oldest and the n/2 newest.
func (gs gaps) ends(n int) gaps {
	if len(gs) <= n {
		return slices.Clone(gs)
	}
	return slices.Concat(gs[:n/2], gs[len(gs)-n/2:])
}

// history records which of the destination's revisions the mirror has made, and which may be other clients' writes to
// the copy. The invariant is trusted <= watched <= last.
type history struct {
	// trusted is a revision up to which other clients have changed no key of the copy that the source also has.
	trusted int64
	// watched is the revision up to which the mirror needs no further events from the watch of the destination.
	watched int64
	// last is the latest revision that the history has accounted for.
	last int64
	// gaps are the revisions that may contain other clients' writes under the prefix.
	gaps gaps
	// own maps the hash of a key to the revision of the mirror's last put of that key. It covers the puts after trusted.
	own map[uint64]int64
	// shared is true once the watch has shown that another client writes under the prefix.
	shared bool
	// proven holds ranges of the destination's revisions that are known not to be the ModRevision of any key of another
	// client. A key with such a ModRevision was copied from the source, so the mirror may delete it if the source no
	// longer has it (see provenance.go).
	proven gaps
	// forgotten is the destination's revision at which gaps, the list of other clients' revisions, last exceeded gapsMax
	// and lost entries. Up to that revision, an event from another client may look like the mirror's own write. So the
	// watch of the destination is no evidence of who has written those revisions.
	forgotten int64
}

func historyFrom(revision int64, older gaps) history {
	return history{trusted: revision, watched: revision, last: revision, gaps: older}
}

// restart resets the history so that it begins at revision, with older as the gaps before that. It keeps the proven
// revisions, which stay valid.
func (h *history) restart(revision int64, older gaps) {
	proven := h.proven
	*h = historyFrom(revision, older)
	h.proven = proven
}

var keySeed = maphash.MakeSeed()

// ownPut returns the revision at which the mirror has last put a key, or 0 if it does not remember.
func (h *history) ownPut(key []byte) int64 { return h.own[maphash.Bytes(keySeed, key)] }

// wrote records that the mirror has made revision in the destination, with these changes.
func (h *history) wrote(revision int64, changes []change) {
	if revision <= h.last { // the destination was restored to an earlier revision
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

// pass records that no other client has written under the prefix after h.watched, up to and including revision. It
// removes the gaps that this clears.
func (h *history) pass(revision int64) {
	if revision <= h.watched {
		return
	}
	first, cut := h.gaps.find(h.watched)
	if cut && (h.trusted != h.watched || h.gaps[first][1] == h.watched) { // keep a gap whose start was not watched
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

// see handles a response from the watch of the destination, and reports whether it contains a write by another client.
// It must not be called while a write of the mirror is in flight, because that write would look like another client's.
func (h *history) see(r *pb.WatchResponse) (foreign bool) {
	if r.CompactRevision != 0 { // skip the compacted revisions, but keep their gaps and leave trusted as it is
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

// lookout is the watch of the destination's prefix, with which the mirror looks for other clients' writes.
type lookout struct {
	// watch is nil unless a stream is open. cancel ends that stream.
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

// watchCopy handles the responses that the watch of the destination has delivered so far, without waiting for more. It
// opens the watch if the destination has revisions that may hold other clients' writes, also after a stream has failed,
// and closes the watch when it is no longer needed. With --prune, it returns errOthersWrite if another client has
// written under the prefix. It does nothing with --once or --dry-run, or once the watch has found such a write.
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

// recordWrite adds revision, the other client's write that has stopped the mirror, to the gaps in the checkpoint. That
// makes later starts of the mirror stop too.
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
