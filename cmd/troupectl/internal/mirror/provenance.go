package mirror

// While the mirror is down, the source may delete a token and compact that deletion. The token is then a key that only
// the destination has, just like one that somebody else keeps there. Without --prune, the mirror deletes the first kind
// and leaves the second. It tells them apart by the key's revision in the destination, with either of two proofs:
//
//   - The checkpoint lists revisions in which no key of others lies. After a comparison, those are all but the
//     revisions of the extra keys. The mirror's own follow, and those in which the watch has seen nobody else.
//   - The destination's history shows that the same transaction has written the checkpoint. One of 0.12 does not
//     count, since it may be that of an earlier source, whose keys the operator has kept with --overwrite.
//
// Forgetting a revision is safe: its key stays, and is reported.
//
// Both proofs show only that the source once had the key. A source that was restored or wiped lacks keys too, and the
// copy may then be the only place that has them. So a comparison that cannot rule this out discards both proofs first.

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

const (
	// provenMax bounds the ranges in memory, and storedProvenMax those in a checkpoint. The longest stay.
	provenMax       = 1024
	storedProvenMax = 8
	// historyTimeMax bounds a comparison's reads for the second proof. Others may have millions of keys, and the
	// comparison must end before the source's next compaction.
	historyTimeMax = 10 * time.Second
)

// proof is a part of the checkpoint.
type proof struct {
	// Cluster is the destination. An import of its keys into another cluster gives them other revisions.
	Cluster uint64 `json:"cluster,string"`
	// Revisions hold only keys that the source has had.
	Revisions gaps `json:"revisions"`
	// Discarded is the destination's revision when the proofs were last discarded. Only its later history is a proof.
	Discarded int64 `json:"discarded,omitempty"`
}

// with adds some revisions, and joins the ranges that they touch. It overwrites gs.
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

// without takes one revision away. It overwrites gs.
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

// longest returns a copy of at most n ranges.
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

// sourceDoubt is the reason why the source may have lost keys, rather than deleted them.
type sourceDoubt string

const (
	doubtNone    sourceDoubt = ""
	doubtEmpty   sourceDoubt = "it has no key under the prefix, as after a loss of its data"
	doubtRestore sourceDoubt = "its revision has grown more than its raft index, as after a restore"
	doubtUnknown sourceDoubt = "without its raft index, now and at the checkpoint, a restore cannot be ruled out " +
		"(the mirror's user must be allowed to call Status)"
)

// doubtAbout compares the source's log at the checkpoint with its log now.
//
// An entry of the log makes at most one revision, also if it is a transaction or the expiry of a lease. A restore keeps
// or raises the revision, but begins a new log, whose index lags from then on.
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

// reviewProofs discards the proofs if there is a doubt about the source. It must precede a comparison's first write,
// because that write replaces the checkpoint's log point, and the next run would find no reason for doubt.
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
	c.found.doubt = doubtAbout(c.saved.Log, now, first == nil)
	if c.found.doubt != doubtNone {
		c.history.proven = nil
		c.discarded = c.destination.revision
	}
	c.log = now
	return nil
}

// storedProof returns the proven revisions of the saved checkpoint, with its own.
func (m *mirror) storedProof() gaps {
	if m.saved.Proof.Cluster != m.destination.id || m.saved.Previous >= m.savedAt {
		return nil
	}
	return slices.Clone(m.saved.Proof.Revisions).with(gap{m.savedAt, m.savedAt})
}

// pastWriters is what a comparison has read in the destination's history.
type pastWriters struct {
	// mirrored says for each revision that was read whether the mirror has made it.
	mirrored map[int64]bool
	// compacted is a revision up to which the destination has no history.
	compacted int64
	spent     time.Duration
}

// cameFromSource reports whether a key of the destination is known to be a copy that nobody else has changed.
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
