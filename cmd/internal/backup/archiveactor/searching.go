package archiveactor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"troupe/cmd/internal/backup/archive"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/proto"
	"troupe/raftactor"
)

// search is what a member knows while it looks for the chain of its history.
type search struct {
	// owner begins the names of the chains that it may continue. It is empty until the store has been probed.
	owner string
	links []link
	// broken is a chain in which it has met a damaged segment. No replay gets past that, so it is not joined again.
	broken link
	// gap says why the member has left its last chain.
	gap string
	// waitingSince is when it began to wait for a chain that it cannot check, or saw its own grow to waitedFor.
	waitingSince time.Time
	waitedFor    string
}

// verdict is what a member's WAL says about a chain.
type verdict int

const (
	// unconfirmed: no answer for now, for want of a quorum or because of an error.
	unconfirmed verdict = iota
	ours
	foreign
	// forgotten: the WAL does not reach back to the chain's end, or the chain is empty.
	forgotten
)

// compare checks that a chain that ends with this segment holds the member's history, and that the WAL continues it.
func (w *writer) compare(ctx context.Context, h *archive.Header) (verdict, error) {
	s := h.Segment
	if w.head != nil && s.Last == w.head.Segment.Last && s.Anchor == w.head.Segment.Anchor {
		return ours, nil
	}
	if w.position().Index < s.Last && w.linearize(ctx) != nil {
		return unconfirmed, nil
	}
	applied := w.position().Index
	if applied < s.Last || s.Anchor.Index == 0 {
		return foreign, nil
	}
	for at, through := s.Anchor.Index-1, min(applied, s.Last+1); at < through; {
		entries, err := w.cfg.Source.Read(ctx, at, through)
		if errors.Is(err, raftactor.ErrNotRetained) {
			return forgotten, nil
		} else if err != nil {
			return unconfirmed, fmt.Errorf("read the WAL: %w", err)
		}
		for i, e := range entries {
			if at++; at > s.Last {
				break
			}
			anchor, isRequest := lastAnchor(entries[i : i+1])
			if (isRequest || at == s.Anchor.Index) && anchor != s.Anchor ||
				at == s.Last && proto.Term(e.GetTerm()) != s.LastTerm {
				return foreign, nil
			}
		}
	}
	return ours, nil
}

// join continues the newest chain that holds the member's history, or begins one.
func (w *writer) join(ctx context.Context) (more bool, err error) {
	if w.owner == "" {
		if err := w.probe(ctx); err != nil {
			return false, err
		}
	}
	numbers, err := w.chainNumbers(ctx)
	if err != nil {
		return false, err
	}
	wait := false
	for _, number := range slices.Backward(numbers[max(0, len(numbers)-chainsMax):]) {
		verdict, err := w.try(ctx, archive.ChainName(w.owner, number))
		if verdict == ours || verdict == unconfirmed {
			return verdict == ours, err
		}
		wait = wait || verdict == forgotten
	}
	// Another member may have the entries, or archive one that this member can compare.
	if wait && w.waitingSince.IsZero() {
		w.waitingSince = w.now()
	}
	if wait && w.now().Sub(w.waitingSince) < w.cfg.patience() {
		return false, nil
	}
	next := 1
	if len(numbers) > 0 {
		next += numbers[len(numbers)-1]
	}
	err = w.begin(ctx, archive.ChainName(w.owner, next))
	return w.head != nil, err
}

// try adopts a chain if it is the member's.
func (w *writer) try(ctx context.Context, chain string) (verdict, error) {
	h, err := w.archive.Head(ctx, chain)
	switch {
	case h == nil && err == nil:
		return forgotten, nil // another member may have made the directory, and be about to add the first segment
	case archive.Unusable(err) || h != nil && w.broken == (link{chain, h.Series}):
		return foreign, nil
	case err != nil:
		return unconfirmed, err
	}
	verdict, err := w.compare(ctx, h)
	last := len(w.links) > 0 && w.links[len(w.links)-1] == link{chain, h.Series}
	switch {
	case verdict == ours:
		w.adopt(ctx, h)
	case verdict == foreign && last:
		// The data directory was rolled back or copied: from here on its history is another.
		w.cfg.Log.Warn().Str("chain", chain).Msg("the backup archive has entries that this member's history lacks")
		w.links = nil
	case verdict == forgotten && last && w.waitedFor != h.Checksum:
		w.waitingSince, w.waitedFor = w.now(), h.Checksum
		w.gap = fmt.Sprintf("the WAL no longer reaches back to entry %d", h.Segment.Last)
	}
	return verdict, err
}

func (w *writer) chainNumbers(ctx context.Context) (numbers []int, err error) {
	names, err := w.archive.ChainNames(ctx)
	for _, name := range names {
		if owner, number := archive.ParseChainName(name); owner == w.owner {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	return numbers, err
}

// probe finds out whether members can share a chain. That takes a store that lets only one of them create a segment.
func (w *writer) probe(ctx context.Context) (err error) {
	if w.links, err = readLinks(w.cfg.ChainsFile); err != nil {
		return err
	}
	exclusive, err := objectstore.Exclusive(ctx, w.archive.Store, archive.MarkerName, []byte(archive.Marker))
	if err != nil {
		return err
	}
	if w.owner = w.cfg.Cluster.String(); !exclusive {
		w.owner += "-" + w.cfg.Member.String()
		w.cfg.Log.Warn().Msg("the backup store has no conditional writes, so each member with --backup-url writes a " +
			"whole archive of its own")
	}
	return nil
}

// begin writes the first segment of a chain. It proposes a request for it, by which members recognize the chain.
func (w *writer) begin(ctx context.Context, chain string) error {
	start := w.position()
	if err := w.cfg.Source.Propose(ctx); err != nil {
		return fmt.Errorf("begin a chain: %w", err)
	}
	segment := &archive.Segment{Number: 1, After: start.Index, Last: start.Index, End: stored(start)}
	if err := w.fill(ctx, segment, []archive.Moment{w.position()}); err != nil {
		return err
	}
	if segment.Anchor.Index == 0 {
		return errors.New("begin a chain: the WAL holds no request")
	}
	h := archive.Header{Name: archive.SegmentName(chain, 1), Series: archive.NewID(), Segment: segment}
	if n := len(w.links); n > 0 {
		h.Series = w.links[n-1].series
		segment.Gap = fmt.Sprintf("%.500s", cmp.Or(w.gap, "chain "+w.links[n-1].chain+" is missing or damaged"))
	}
	if err := w.seal(h); err != nil {
		return err
	}
	return w.send(ctx)
}

// adopt makes a segment the head.
func (w *writer) adopt(ctx context.Context, h *archive.Header) {
	joined := w.head == nil
	if w.head, w.moved = h, w.now(); !joined {
		return
	}
	w.gap, w.waitingSince, w.waitedFor = "", time.Time{}, ""
	w.cfg.Log.Info().Str("chain", h.Chain()).Str("series", h.Series).Uint64("segment", h.Segment.Number).
		Msg("joined a chain of the backup archive")
	l := link{h.Chain(), h.Series}
	if n := len(w.links); n > 0 && w.links[n-1] == l {
		return
	}
	if h.Segment.Gap != "" && w.writing() {
		w.metrics.gaps.Inc()
		w.cfg.Log.Warn().Str("reason", h.Segment.Gap).Msg("the backup archive has a gap, and goes on with a new base")
	}
	kept := slices.DeleteFunc(slices.Clone(w.links), func(old link) bool { return old.chain == l.chain })
	w.links = append(kept[max(0, len(kept)+1-chainsMax):], l)
	if err := writeLinks(ctx, w.cfg.ChainsFile, w.links); err != nil {
		w.cfg.Log.Warn().Err(err).Msg("failed to note the chain of the backup archive")
	}
}

// leave gives up the chain. The next run looks for one again, and may find the same.
func (w *writer) leave(reason string) {
	w.cfg.Log.Info().Str("chain", w.head.Chain()).Str("reason", reason).Msg("left a chain of the backup archive")
	w.head, w.overtaken, w.gap = nil, false, reason
}
