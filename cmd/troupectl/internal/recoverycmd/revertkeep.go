package recoverycmd

import (
	"context"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/troupectl/internal/kv"
	"troupe/proto"
)

// spansPerFlag is the most ranges in one printed --keep-revisions flag. It keeps the flag below Linux's limit of
// 128 KiB for one argument.
const spansPerFlag = 1000

// revisionSpan is a range of revisions that includes both first and last.
type revisionSpan struct{ first, last int64 }

func (s revisionSpan) String() string {
	if s.first == s.last {
		return fmt.Sprint(s.first)
	}
	return fmt.Sprintf("%d-%d", s.first, s.last)
}

// keptRevisions holds the revisions that --keep-after and --keep-revisions select. A revert leaves a key alone if its
// last change was at one of these revisions.
type keptRevisions struct {
	// after is the value of --keep-after, or 0 if that flag was not given.
	after int64
	// spans are the ranges of --keep-revisions. They are in ascending order, and do not overlap.
	spans []revisionSpan
}

// keepAllBut returns the revisions whose writes an undo must leave alone: every revision after own[0], except those in
// own, which must be sorted. If own holds the revisions that a revert has written, the result covers the writes of all
// other clients.
func keepAllBut(own []int64) keptRevisions {
	kept := keptRevisions{after: own[0]}
	for _, revision := range own[1:] {
		if revision > kept.after+1 {
			kept.spans = append(kept.spans, revisionSpan{kept.after + 1, revision - 1})
		}
		kept.after = revision
	}
	return kept
}

func (k *keptRevisions) parseSpans(words []string) error {
	var previous int64
	for _, word := range words {
		from, to, isRange := strings.Cut(word, "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.ParseInt(from, 10, 64)
		last, lastErr := strconv.ParseInt(to, 10, 64)
		if firstErr != nil || lastErr != nil || first <= previous || last < first {
			return fmt.Errorf("--keep-revisions has %q, but takes ascending revisions, as in 12,15-17", word)
		}
		k.spans = append(k.spans, revisionSpan{first, last})
		previous = last
	}
	return nil
}

func (k *keptRevisions) contains(revision int64) bool {
	i := sort.Search(len(k.spans), func(i int) bool { return k.spans[i].last >= revision })
	return k.after != 0 && revision > k.after || i < len(k.spans) && k.spans[i].first <= revision
}

// first returns the oldest kept revision, or now+1 if there is none yet.
func (k *keptRevisions) first(now int64) int64 {
	first := now + 1
	if k.after != 0 {
		first = min(now, k.after) + 1
	}
	if len(k.spans) > 0 {
		first = min(first, k.spans[0].first)
	}
	return first
}

func (k *keptRevisions) flags() (flags []string) {
	if k.after != 0 {
		flags = append(flags, fmt.Sprint("--keep-after=", k.after))
	}
	for spans := range slices.Chunk(k.spans, spansPerFlag) {
		words := make([]string, len(spans))
		for i, span := range spans {
			words[i] = span.String()
		}
		flags = append(flags, "--keep-revisions="+strings.Join(words, ","))
	}
	return flags
}

// markKept sets changedLater on the keys whose last change was at a revision that --keep-after or --keep-revisions
// protects from the revert.
//
// A deleted key has no modification revision, so markKept reads the revisions of the deletions from the cluster's
// history. If that history is compacted, the backup can still show whether the key existed at the revision of
// --keep-after, in which case it was deleted later.
func (r *reverter) markKept(ctx context.Context, cluster proto.ClusterID, keys comparison, now int64) error {
	if r.keep.after > now {
		return fmt.Errorf("--keep-after=%d is a future revision: the cluster has %d", r.keep.after, now)
	}
	anyMissing := false
	for _, k := range keys {
		k.changedLater = r.keep.contains(k.modRevision)
		anyMissing = anyMissing || k.modRevision == 0
	}
	if !anyMissing {
		return nil
	}
	deleted := func(key []byte, revision int64) {
		if k := keys[string(key)]; k != nil && k.modRevision == 0 {
			k.changedLater = r.keep.contains(revision)
		}
	}
	key, end := r.keys.bounds(r.keys.names[0])
	compacted, err := kv.Deletions(ctx, r.env, r.client, key, end, r.keep.first(now), now, deleted)
	if err != nil {
		return fmt.Errorf("reading the deletions to keep: %w", err)
	}
	if compacted != 0 {
		fmt.Fprintf(r.env.Err, "The history is compacted at revision %d, so the plan may restore keys that clients "+
			"deleted before then\n", compacted)
	}
	if r.keep.after == 0 || r.keep.after == now {
		return nil
	}
	existed := func(pair *mvccpb.KeyValue) { deleted(pair.Key, now) }
	if _, err := r.readPast(ctx, cluster, replay.Target{Revision: proto.Revision(r.keep.after)}, existed); err != nil {
		return fmt.Errorf("--keep-after: %w", err)
	}
	return nil
}
