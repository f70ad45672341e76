package archiveactor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"troupe/cmd/internal/backup/archive"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/snapshotactor"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/proto"
)

// upkeep is one run of the job that checks a chain, takes a base if one is due, and prunes.
type upkeep struct {
	cfg     *Config
	archive archive.Archive
	metrics *metrics
	now     func() time.Time
	// await waits until the chain holds an entry.
	await func(context.Context, proto.Index) error

	// head, links and writing are from the log job's last result.
	head    *archive.Header
	links   []link
	writing bool
	// pruneOnly is set while segments fail, without which no base can be completed.
	pruneOnly bool
}

// upkept is the result of a run.
type upkept struct {
	// head and pruneOnly are those that the run began with.
	head      *archive.Header
	pruneOnly bool
	// checked is set if the chain could be listed. base is then the newest one from which its end can be restored, or nil.
	checked bool
	base    *archive.Header
	// took is set if the run has tried to take a base.
	took bool
	err  error
}

func (u *upkeep) run(ctx context.Context) (r upkept) {
	chain, err := u.archive.Chain(ctx, u.head.Chain())
	if err != nil {
		return upkept{err: err}
	}
	if span := chain.Current(); span != nil && chain.Series == u.head.Series {
		r.base = span.Bases[len(span.Bases)-1]
	}
	r.checked = true
	if r.took = u.writing && !u.pruneOnly && u.cfg.baseDue(r.base, u.head, u.now()); r.took {
		if r.base == nil && len(chain.Faults) > 0 {
			u.cfg.Log.Warn().Err(errors.Join(chain.Faults...)).Msg("the backup archive is damaged, and gets a new base")
		}
		base, err := u.takeBase(ctx)
		if err != nil {
			r.err = fmt.Errorf("take a base: %w", err)
		} else {
			r.base = base
		}
	}
	// Also after a failure, whose cause may be a full store.
	if err := u.prune(ctx, chain, r.base != nil); err != nil && r.err == nil {
		r.err = fmt.Errorf("prune: %w", err)
	}
	return r
}

// baseDue reports whether a chain with this newest base and head needs another base.
func (c *Config) baseDue(base, head *archive.Header, now time.Time) bool {
	return base == nil || now.Sub(base.Base.At.Time).Abs() >= c.BaseInterval ||
		head.Segment.LogBytes-base.Base.LogBytes > max(baseLogBytes, baseLogFactor*c.Source.DatabaseBytes())
}

func (u *upkeep) takeBase(ctx context.Context) (*archive.Header, error) {
	began, id := u.now(), archive.NewBaseID(u.now())
	builder := archive.NewBuilder(u.cfg.Recipients)
	base := &archive.Base{Segment: u.head.Segment.Number, SegmentChecksum: u.head.Checksum,
		LogBytes: u.head.Segment.LogBytes, LeaseTTLMin: u.cfg.LeaseTTLMin}
	h := archive.Header{Name: archive.BaseName(u.head.Chain(), id), Base: base}
	ignore := func(error) {}
	err := snapshotactor.Watch(ctx, u.cfg.Source, ignore, func(ctx context.Context, p snapshotfile.Progress) error {
		return u.writeParts(ctx, builder, &h, id, p)
	})
	if err == nil {
		// Until then the chain could still continue with the entries of a copy of this cluster.
		limited, cancel := context.WithTimeout(ctx, upkeepInterval) // a full store takes no segment until it is pruned
		err = u.await(limited, base.At.Index)
		cancel()
	}
	var complete *archive.Header
	if err == nil {
		complete, err = u.send(ctx, builder, h)
	}
	if err != nil {
		_ = u.archive.DeleteBase(ctx, u.head.Chain(), id) // pruning deletes what is left
		return nil, err
	}
	u.cfg.Log.Info().Str("object", h.Name).Int64("revision", int64(base.At.Revision)).Int64("bytes", base.Bytes).
		Stringer("took", u.now().Sub(began)).Msg("saved a base in the backup archive")
	return complete, nil
}

// writeParts uploads a checked copy of the database, and describes it in h.
func (u *upkeep) writeParts(ctx context.Context, builder *archive.Builder, h *archive.Header, id string,
	progress snapshotfile.Progress) error {
	snapshot, err := u.cfg.Source.Snapshot(ctx)
	if err != nil {
		return err
	}
	defer snapshot.Close()
	taken := u.now()
	info, err := snapshot.Inspect()
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { snapshot.Close() })() // even if the store never returns
	base := h.Base
	base.At, base.Bytes = stored(archive.Moment{Index: info.Index, Revision: info.Revision, Time: taken}), snapshot.Size()
	for offset := int64(0); offset < base.Bytes; offset += archive.ObjectBytes {
		began := time.Now()
		pages := io.NewSectionReader(snapshot, offset, min(archive.ObjectBytes, base.Bytes-offset))
		if _, err := io.Copy(builder, pages); err != nil {
			return err
		}
		busy := time.Since(began)
		base.Parts++
		part, err := u.send(ctx, builder,
			archive.Header{Name: archive.PartName(u.head.Chain(), id, base.Parts), Previous: h.Previous})
		if err != nil {
			return err
		}
		h.Previous = part.Checksum
		progress(offset, base.Bytes)
		if err := pause(ctx, 2*busy-time.Since(began)); err != nil { // compression takes at most half a core
			return err
		}
	}
	return nil
}

// send stores an object of a base. Its name is random, so one that exists is an earlier attempt.
func (u *upkeep) send(ctx context.Context, builder *archive.Builder, h archive.Header) (*archive.Header, error) {
	h.Series, h.Member = u.head.Series, u.cfg.Member.String()
	object, err := builder.Seal(h)
	if err != nil {
		return nil, err
	}
	for attempt := 1; ; attempt++ {
		err := u.archive.Store.Create(ctx, h.Name, object.Data)
		if err == nil || errors.Is(err, objectstore.ErrExists) {
			u.metrics.written.Add(float64(len(object.Data)))
			return object.Header, nil
		}
		if attempt == partAttempts || pause(ctx, min(u.cfg.FlushInterval, 3*time.Second)) != nil {
			return nil, err
		}
	}
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}

// prune lets the writer prune the chain, and any member delete its earlier chains once the current one is restorable.
func (u *upkeep) prune(ctx context.Context, chain *archive.Chain, restorable bool) error {
	now, cutoff := u.now(), time.Time{}
	if u.cfg.Retention > 0 {
		cutoff = now.Add(-u.cfg.Retention)
	}
	if u.writing && chain.Series == u.head.Series {
		if err := u.archive.Prune(ctx, chain, cutoff, now); err != nil {
			return err
		}
	}
	if cutoff.IsZero() || !restorable || len(u.links) < 2 {
		return nil
	}
	names, err := u.archive.ChainNames(ctx)
	for _, l := range u.links {
		if l.chain != chain.Name && slices.Contains(names, l.chain) {
			err = errors.Join(err, u.deleteIfExpired(ctx, l, cutoff))
		}
	}
	return err
}

func (u *upkeep) deleteIfExpired(ctx context.Context, l link, cutoff time.Time) error {
	c, err := u.archive.Chain(ctx, l.chain)
	if err != nil || c.Series != l.series || c.Head == nil || !c.Head.Segment.End.Time.Before(cutoff) ||
		slices.ContainsFunc(c.Spans, func(s archive.Span) bool { return !s.To.Time.Before(cutoff) }) {
		return err
	}
	u.cfg.Log.Info().Str("chain", l.chain).Msg("deleting an expired chain of the backup archive")
	return u.archive.DeleteChain(ctx, c)
}
