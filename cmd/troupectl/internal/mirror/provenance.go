package mirror

// This file decides whether a key that only the destination has came from the source.
//
// Suppose that the source deletes an access token while the mirror is down, and then compacts that deletion. The token
// is now a key that only the destination has, just like a key that another client keeps there. Without --prune, the
// mirror must delete the token, but leave the other client's key. It tells them apart by the key's ModRevision in the
// destination. Either of two proofs shows that the key came from the source:
//
//   - The revision is among the proven revisions, at which no key of another client was written. The checkpoint, the
//     key in which the mirror records its progress, lists them. After the mirror has compared all keys of both sides,
//     all earlier revisions are proven, except those of the kept keys that only the destination has. Later, the mirror
//     adds its own revisions, and those in which its watch has seen no other client.
//   - The destination's history shows that the transaction at that revision also wrote the checkpoint. A checkpoint of
//     troupectl 0.12 does not count. It may belong to an earlier source, whose keys the operator has kept with
//     --overwrite.
//
// It is safe to forget a proven revision. The key then stays in the copy, and is reported.
//
// Both proofs show only that the source once had the key, and not that the source has deleted it. A source that was
// restored or wiped lacks keys too, and the copy may then be the only place that has them. So if a comparison cannot
// rule that out, it first discards both kinds of proof.

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

const (
	// provenMax limits the number of proven ranges in memory, and storedProvenMax the number in a checkpoint. If there are
	// more, the longest ranges are kept.
	provenMax       = 1024
	storedProvenMax = 8
	// historyTimeMax limits the total time that one comparison of the two clusters' keys spends reading the destination's
	// history to prove that keys came from the source. Other clients may have millions of keys there, and the comparison
	// must finish before the source's next compaction.
	historyTimeMax = 10 * time.Second
)

// proof is the part of the checkpoint that shows which keys of the destination came from the source.
type proof struct {
	// Cluster is the destination's cluster ID. The proof is valid only in that cluster, because an import of the keys into
	// another cluster gives them other revisions.
	Cluster uint64 `json:"cluster,string"`
	// Revisions are ranges of the destination's revisions. Any key under the prefix with its ModRevision in these ranges
	// is a key that the source has had.
	Revisions gaps `json:"revisions"`
	// Discarded is the destination's revision at the time when the proofs were last discarded. Only the destination's
	// history after that revision counts as proof.
	Discarded int64 `json:"discarded,omitempty"`
}

// with returns gs with the range added, merged with the ranges that it overlaps or touches. It modifies gs in place.
func (gs gaps) with(added gap) gaps {
	if added[0] > added[1] {
		return gs
	}
	first, _ := gs.find(added[0] - 1)
	end := first
	for ; end < len(gs) && gs[end][0] <= added[1]+1; end++ {
		added = gap{min(added[0], gs[end][0]), max(added[1], gs[end][1])}
	}
	return slices.Replace(gs, first, end, added).bounded()
}

// without returns gs with one revision removed. It modifies gs in place.
func (gs gaps) without(revision int64) gaps {
	index, found := gs.find(revision)
	if !found {
		return gs
	}
	parts := slices.DeleteFunc(gaps{{gs[index][0], revision - 1}, {revision + 1, gs[index][1]}},
		func(g gap) bool { return g[0] > g[1] })
	return slices.Replace(gs, index, index+1, parts...).bounded()
}

func (gs gaps) bounded() gaps {
	if len(gs) > provenMax {
		return gs.longest(provenMax / 2)
	}
	return gs
}

// longest returns a copy of gs with only its n longest ranges, in ascending order.
func (gs gaps) longest(n int) gaps {
	kept := slices.Clone(gs)
	if len(kept) > n {
		slices.SortFunc(kept, func(a, b gap) int { return cmp.Compare(b[1]-b[0], a[1]-a[0]) })
		kept = kept[:n]
		slices.SortFunc(kept, func(a, b gap) int { return cmp.Compare(a[0], b[0]) })
	}
	return kept
}

func (m *mirror) nextProof() proof {
	return proof{Cluster: m.destination.id, Revisions: m.history.proven.longest(storedProvenMax), Discarded: m.discarded}
}

// sourceDoubt is a reason to suspect that the source has lost keys, rather than deleted them.
type sourceDoubt string

const (
	doubtNone    sourceDoubt = ""
	doubtEmpty   sourceDoubt = "it has no key under the prefix, as after a loss of its data"
	doubtRestore sourceDoubt = "its revision has grown more than its raft index, as after a restore"
	doubtUnknown sourceDoubt = "without its raft index, now and at the checkpoint, a restore cannot be ruled out " +
		"(the mirror's user must be allowed to call Status)"
)

// doubtAbout returns the reason, if any, to suspect that the source has lost keys. then is the source's revision and
// raft index when the mirror last saved its progress, and now is the current pair. empty tells whether the source has
// no key under the prefix.
//
// A raft entry creates at most one revision, even if it is a transaction or the expiry of a lease. So the revision
// normally cannot grow by more than the index. A restore keeps or raises the revision, but begins a new log with a low
// index.
func doubtAbout(then, now logPoint, empty bool) sourceDoubt {
	switch {
	case empty:
		return doubtEmpty
	case then.Index == 0 || now.Index == 0:
		return doubtUnknown
	case now.Index-then.Index < now.Revision-then.Revision:
		return doubtRestore
	}
	return doubtNone
}

// beganNewLog reports whether the source's raft index has fallen although its revision has not, which proves a restore.
// A member reads the two values at slightly different times, so a small fall does not count.
func beganNewLog(then, now logPoint) bool {
	return now.Index != 0 && now.Revision >= then.Revision && then.Index-now.Index > min(logSlack, then.Index/2)
}

// reviewProofs checks whether the source may have lost keys, for example in a restore. If so, it discards the evidence
// of which keys in the destination were copied from the source, so that this evidence cannot get the lost keys deleted
// there too. With --prune that would not protect the keys, so reviewProofs then returns an error for a certain restore.
//
// reviewProofs must run before the comparison's first write. That write replaces checkpoint.Log, the source's saved
// revision and raft index, so a later run could no longer detect the restore.
func (c *comparison) reviewProofs(ctx context.Context) error {
	first, err := c.original.peek(ctx)
	if err != nil {
		return err
	}
	var now logPoint
	err = c.retry(ctx, c.source, func(ctx context.Context) (err error) {
		now, err = c.source.logPoint(ctx, c.found.Revision)
		return err
	})
	if err != nil {
		return err
	}
	if then := c.saved.Log; c.pruning && c.guards() && beganNewLog(then, now) {
		return sourceReplacedError{fmt.Sprintf("its raft index has fallen from %d to %d", then.Index, now.Index)}
	}
	c.found.doubt = doubtAbout(c.saved.Log, now, first == nil)
	if c.found.doubt != doubtNone {
		c.history.proven = nil
		c.discarded = c.destination.revision
	}
	c.log = now
	return nil
}

// storedProof returns the destination's revisions that are known to hold only keys copied from the source. These are
// the revisions that the checkpoint (the mirror's progress key) lists, plus the checkpoint's own ModRevision.
//
// storedProof returns nil if those numbers cannot be this destination's revisions. That is so if the checkpoint names
// another cluster, or if its ModRevision is not later than checkpoint.Previous, a revision from before the checkpoint
// was written.
func (m *mirror) storedProof() gaps {
	if m.saved.Proof.Cluster != m.destination.id || m.saved.Previous >= m.savedAt {
		return nil
	}
	return slices.Clone(m.saved.Proof.Revisions).with(gap{m.savedAt, m.savedAt})
}

// pastWriters caches what a comparison has read from the destination's history about who made each revision.
type pastWriters struct {
	// mirrored tells, for each revision that has been looked up, whether the mirror made that revision.
	mirrored map[int64]bool
	// compacted is a revision up to which the destination's history is known to be compacted.
	compacted int64
	spent     time.Duration
}

// cameFromSource reports whether a key of the destination is known to have been copied from the source, and not changed
// by another client since.
func (c *comparison) cameFromSource(ctx context.Context, copied *mvccpb.KeyValue) (bool, error) {
	revision := copied.ModRevision
	if c.found.doubt != doubtNone || c.before.laterWrite(nil, copied) != "" {
		return false, nil
	}
	if c.before.history.proven.has(revision) {
		return true, nil
	}
	past := &c.past
	mirrored, known := past.mirrored[revision]
	if known || revision <= max(past.compacted, c.discarded) || past.spent > historyTimeMax {
		return mirrored, nil
	}
	err := c.retry(ctx, c.destination, func(ctx context.Context) error {
		began := time.Now()
		found, err := c.destination.read(ctx, c.checkpointKey(), revision)
		if compacted(err) {
			past.compacted = revision
		}
		if err != nil && transient(err) {
			return err
		}
		past.spent += time.Since(began)
		var then checkpoint
		mirrored = found.GetModRevision() == revision && json.Unmarshal(found.Value, &then) == nil &&
			then.Direction.ID == c.before.saved.Direction.ID && then.Cluster == c.before.saved.Cluster &&
			then.Proof.Cluster == c.destination.id
		return nil
	})
	past.mirrored[revision] = mirrored
	return mirrored, err
}
