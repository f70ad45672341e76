package backupactor

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"troupe/actors"
	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/snapshotactor"
	"troupe/proto"
	"troupe/proto/backuphealth"
)

// worker executes the I/O of the jobs that the core asks for. It makes no decisions.
type worker struct {
	cfg       *Config
	backup    continuous.Backup
	now, wall func() time.Time
	// payload is reused by every buildSegment job. It needs no lock, because only one such job runs at a time.
	payload *continuous.Builder
}

// databaseCopy has the database snapshot and the payload builder that the jobs of one base backup share. Those jobs run
// one at a time.
type databaseCopy struct {
	snapshot snapshotactor.Snapshot
	payload  *continuous.Builder
}

func newWorker(cfg *Config, c clock) *worker {
	// Calls of the object store count as progress, so that a job that makes many calls is not shown as stuck.
	store := objectstore.Observed{Store: cfg.Store, Progress: actors.Progress}
	return &worker{cfg: cfg, backup: continuous.Backup{Store: store}, now: c.now, wall: c.wallNow,
		payload: continuous.NewBuilder(nil)}
}

// run executes a job and returns its result. database is nil unless a base backup has a database snapshot open.
func (w *worker) run(ctx context.Context, j job, database *databaseCopy) message {
	switch j := j.(type) {
	case confirm:
		asked := w.now()
		err := w.cfg.Source.Linearize(ctx)
		return confirmed{outcome{err}, asked, w.position()}
	case saveOrigin:
		return originSaved{outcome{w.saveOrigin(ctx, j.kind)}}
	case saveMemory:
		return memorySaved{outcome{w.saveMemory(ctx, j.memory)}}
	case catchUp:
		return caughtUp{outcome{w.cfg.Source.Linearize(ctx)}}
	case probe:
		return w.probe(ctx)
	case listChains:
		names, err := w.backup.ChainNames(ctx)
		if err == nil && w.cfg.CheckTimeline != nil {
			err = w.cfg.CheckTimeline(ctx, names)
		}
		if err == nil && w.cfg.Ownership != nil {
			err = w.cfg.Ownership.Claim(ctx, names, Claimant{Now: w.wall(), Holds: w.holds})
		}
		return chainsListed{outcome{err}, names}
	case readHead:
		return w.readHead(ctx, j.chain)
	case readOtherChains:
		return w.readOtherChains(ctx, j)
	case follow:
		return w.follow(ctx, j.after)
	case checkHead:
		return headChecked{outcome{w.checkHead(ctx, j)}}
	case compareWAL:
		return w.compareWAL(ctx, j)
	case propose:
		before := w.position()
		err := w.cfg.Source.Propose(ctx)
		return proposed{outcome{err}, before, w.position()}
	case buildSegment:
		object, err := w.buildSegment(ctx, j.draft, j.keys)
		return segmentBuilt{outcome{err}, object}
	case uploadSegment:
		return segmentUploaded{outcome{w.uploadSegment(ctx, j)}}
	case saveChainList:
		return chainListSaved{outcome{w.cfg.ChainList.Write(ctx, formatChainList(j.joined))}}
	case checkChain:
		return w.checkChain(ctx, j)
	case copyDatabase:
		return w.copyDatabase(ctx, continuous.NewBaseID(j.wall))
	case uploadBase:
		return w.uploadBase(ctx, j, database)
	case discardBase:
		return baseDiscarded{outcome{w.backup.DeleteBase(ctx, j.chain, j.id)}}
	case prune:
		var err error
		for _, plan := range j.plans {
			err = errors.Join(err, w.prune(ctx, plan, j))
		}
		return pruned{outcome{err}, j.known}
	case checkOldChains:
		return w.checkOldChains(ctx, j.chains)
	}
	panic(fmt.Sprintf("the archive has no job %q", j.name()))
}

func (w *worker) position() continuous.RestorePoint {
	index, revision := w.cfg.Source.Position()
	return continuous.RestorePoint{Index: index, Revision: revision, Time: w.now()}
}

func (w *worker) probe(ctx context.Context) (m probed) {
	text, err := w.cfg.ChainList.Read()
	if err != nil {
		return probed{outcome: outcome{withCause(backuphealth.Source, err)}}
	}
	m.joined = parseChainList(text)
	m.memory = w.readMemory()
	if w.cfg.OriginFile != nil {
		// A read error is ignored. The origin then defaults to continuous.Running, which only means that the writer did
		// not see how the cluster began.
		text, _ = w.cfg.OriginFile.Read()
		if kind := continuous.OriginKind(bytes.TrimSpace(text)); kind.Known() {
			m.bootstrap = kind
		}
	}
	m.exclusive, m.err = w.exclusive(ctx)
	return m
}

func (w *worker) exclusive(ctx context.Context) (bool, error) {
	// Pass the unwrapped object store: Exclusive depends on its concrete type, which objectstore.Observed would hide.
	return objectstore.Exclusive(ctx, w.cfg.Store, continuous.MarkerName, []byte(continuous.Marker))
}

func (w *worker) saveOrigin(ctx context.Context, kind continuous.OriginKind) error {
	if w.cfg.OriginFile == nil {
		return nil
	}
	return w.cfg.OriginFile.Write(ctx, fmt.Appendln(nil, kind))
}

func (w *worker) readHead(ctx context.Context, chain string) (m headRead) {
	m.head, m.err = w.backup.Head(ctx, chain)
	if m.head == nil || m.err != nil {
		return m
	}
	m.origin, m.err = w.backup.OriginOf(ctx, m.head)
	if m.err == nil {
		m.err = w.backup.CheckJoinable(ctx, m.head)
	}
	return m
}

func (w *worker) readOtherChains(ctx context.Context, j readOtherChains) otherChainsRead {
	names, err := w.backup.ChainNames(ctx)
	if err != nil {
		return otherChainsRead{outcome: outcome{err}}
	}
	var own, foreign []string
	for _, name := range names {
		if !strings.HasPrefix(name, w.cfg.Cluster.String()+"-") {
			foreign = append(foreign, name)
		} else if name != j.except {
			own = append(own, name)
		}
	}
	m := w.readHeads(ctx, own, j.keyless)
	if j.maybeRestored && m.err == nil && m.encrypted == "" {
		others := w.readHeads(ctx, foreign, j.keyless)
		m.err, m.encryptedForeign = others.err, others.encrypted
	}
	return m
}

func (w *worker) readHeads(ctx context.Context, names []string, keyless bool) (m otherChainsRead) {
	for _, name := range names[max(0, len(names)-chainsMax):] {
		if keyless {
			if found, err := w.backup.HasEncryptedBase(ctx, name); found || err != nil {
				return otherChainsRead{outcome: outcome{err}, encrypted: name}
			}
		}
		switch head, err := w.backup.Head(ctx, name); {
		case err != nil && !continuous.Unusable(err):
			return otherChainsRead{outcome: outcome{err}}
		case head == nil:
		case keyless && encrypted(head):
			return otherChainsRead{encrypted: name}
		default:
			m.heads = append(m.heads, head)
		}
	}
	return m
}

func (w *worker) follow(ctx context.Context, after *continuous.Header) (m followed) {
	for i := range uint64(followMax) {
		h, err := w.backup.SegmentHeader(ctx, after.Chain(), after.Segment.Number+1+i)
		m.err = err
		if err != nil {
			break
		}
		m.headers = append(m.headers, h)
	}
	if len(m.headers) == 0 {
		return m
	}
	// Another volume may have been mounted at the backup's URL while the headers were read. They may then come from an
	// upload that landed on that volume, which lacks the earlier segments and may be unmounted again by now. So check that
	// the object store has both the segment from which the reading began (the parameter after) and the last segment that
	// was read.
	for _, h := range []*continuous.Header{after, m.headers[len(m.headers)-1]} {
		if err := w.backup.Holds(ctx, h); err != nil {
			return followed{outcome: outcome{err}, exchanged: errors.Is(err, continuous.ErrForeign)}
		}
	}
	return m
}

func (w *worker) compareWAL(ctx context.Context, j compareWAL) walCompared {
	for at := j.segment.Anchor.Index - 1; at < j.through; {
		entries, err := w.cfg.Source.Read(ctx, at, j.through)
		if err != nil || contradicts(j.segment, entries) {
			return walCompared{outcome{err}, err == nil}
		}
		at += proto.Index(len(entries))
		actors.Progress(ctx)
	}
	return walCompared{}
}

// holds implements Claimant.Holds: it reports whether the WAL proves that segment h belongs to the member's timeline.
func (w *worker) holds(ctx context.Context, h *continuous.Header) (bool, error) {
	if err := w.cfg.Source.Linearize(ctx); err != nil {
		return false, withCause(backuphealth.Source, err)
	}
	applied, _ := w.cfg.Source.Position()
	if applied < h.Segment.Last || h.Segment.Anchor.Index == 0 {
		return false, nil
	}
	result := comparisonOf(w.compareWAL(ctx, compareWAL{h.Segment, min(applied, h.Segment.Last+1)}))
	return result.walMatch == ours, withCause(backuphealth.Source, result.err)
}

func (w *worker) buildSegment(ctx context.Context, d draft, keys keyring) (continuous.Object, error) {
	if d.header.Series == "" {
		d.header.Series = continuous.NewID()
	}
	w.payload.ResetTo(keys.recipients)
	for after, through := d.wanted(w.payload); after < through; after, through = d.wanted(w.payload) {
		entries, err := w.cfg.Source.Read(ctx, after, through)
		if err != nil && !d.empty() {
			break // end this segment with the entries so far; building the next segment will hit the error again
		} else if err != nil {
			return continuous.Object{}, fmt.Errorf("read the WAL: %w", err)
		}
		if err := d.add(w.payload, entries); err != nil {
			return continuous.Object{}, err
		}
		actors.Progress(ctx)
	}
	return d.seal(w.payload)
}

func (w *worker) checkHead(ctx context.Context, j checkHead) error {
	if j.head == nil { // a chain's first segment has no predecessor to check
		return nil
	}
	if err := w.backup.Holds(ctx, j.head); err != nil || !j.joinable {
		return err
	}
	return w.backup.CheckJoinable(ctx, j.head)
}

func (w *worker) uploadSegment(ctx context.Context, j uploadSegment) error {
	if j.contested {
		if exclusive, err := w.exclusive(ctx); !exclusive {
			return cmp.Or(err, errNotExclusive)
		}
	}
	if err := w.checkHead(ctx, j.after); err != nil {
		return err
	}
	if err := w.backup.Store.Create(ctx, j.object.Header.Name, j.object.Data); err != nil {
		return err
	}
	return w.checkHead(ctx, j.after)
}

func (w *worker) copyDatabase(ctx context.Context, id string) databaseCopied {
	snapshot, err := w.cfg.Source.Snapshot(ctx)
	if err != nil {
		return databaseCopied{outcome: outcome{err}}
	}
	taken := w.now()
	info, err := snapshot.Inspect()
	if err != nil {
		return databaseCopied{outcome: outcome{errors.Join(err, snapshot.Close())}}
	}
	return databaseCopied{snapshot: snapshot, id: id, bytes: snapshot.Size(),
		at: continuous.RestorePoint{Index: info.Index, Revision: info.Revision, Time: taken}}
}

func (w *worker) uploadBase(ctx context.Context, j uploadBase, database *databaseCopy) baseUploaded {
	// The last object has no payload, but its builder needs the recipients too, because the header lists the keys.
	began, payload := w.now(), continuous.NewBuilder(j.keys.recipients)
	if j.bytes > 0 {
		payload = database.payload
		payload.ResetTo(j.keys.recipients)
		if _, err := io.Copy(payload, io.NewSectionReader(database.snapshot, j.offset, j.bytes)); err != nil {
			return baseUploaded{outcome: outcome{withCause(backuphealth.Source, err)}}
		}
		actors.Progress(ctx)
	}
	busy := w.now().Sub(began)
	object, err := payload.Seal(j.header)
	if err == nil && j.header.Base != nil {
		err = w.completeBase(ctx, object)
	} else if err == nil {
		err = w.create(ctx, object)
	}
	if err != nil {
		return baseUploaded{outcome: outcome{err}}
	}
	// Sleep until the job has taken twice as long as the compression, so that compression uses at most half of a
	// processor. Pause fails only if the job was cancelled. The core needs no report of that, because it cancels jobs
	// itself.
	_ = actors.Pause(ctx, 2*busy-w.now().Sub(began))
	return baseUploaded{header: object.Header, stored: len(object.Data)}
}

// completeBase stores the last object of a base backup. Before and after the upload, it checks that the object store
// has the segment that the base backup refers to. If that segment is missing or different, the object store has been
// replaced or the segment deleted, and completeBase fails so that the core discards the base backup. Otherwise the base
// backup would stay in the wrong object store, and count as corruption there.
func (w *worker) completeBase(ctx context.Context, object continuous.Object) error {
	b := object.Header.Base
	segment := &continuous.Header{Name: continuous.SegmentName(object.Header.Chain(), b.Segment),
		Checksum: b.SegmentChecksum}
	if err := w.backup.Holds(ctx, segment); continuous.Unusable(err) {
		return err
	}
	if err := w.create(ctx, object); err != nil {
		return err
	}
	if err := w.backup.Holds(ctx, segment); continuous.Unusable(err) {
		return err
	}
	return nil
}

// create stores an object of a base backup, in up to partAttempts attempts. The object's name is random, so ErrExists
// means that an earlier attempt has succeeded.
func (w *worker) create(ctx context.Context, object continuous.Object) error {
	for attempt := 1; ; attempt++ {
		err := w.backup.Store.Create(ctx, object.Header.Name, object.Data)
		if err == nil || errors.Is(err, objectstore.ErrExists) {
			return nil
		}
		if attempt == partAttempts || actors.Pause(ctx, min(w.cfg.FlushInterval, partPauseMax)) != nil {
			return err
		}
	}
}

func (w *worker) prune(ctx context.Context, plan continuous.Pruning, j prune) error {
	known := j.known
	base := plan.Successor
	if base == nil {
		return w.pruneAndLog(ctx, plan, j.retention)
	}
	if !known[base.Checksum].read {
		switch err := w.backup.CheckBase(ctx, base); {
		case errors.Is(err, continuous.ErrMissing):
			return nil // the base backup was pruned, or the object store replaced; the next listing will show which
		case continuous.Unusable(err):
			known[base.Checksum] = content{true, fmt.Errorf("a damaged base cannot take the place of earlier ones: %w", err)}
		case err != nil:
			return err
		default:
			known[base.Checksum] = content{read: true}
		}
	}
	if err := known[base.Checksum].damage; err != nil {
		return err
	}
	return w.pruneAndLog(ctx, plan, j.retention)
}

func (w *worker) checkOldChains(ctx context.Context, wanted []string) (m oldChainsChecked) {
	names, err := w.backup.ChainNames(ctx)
	m.err = err
	for _, name := range wanted {
		if !slices.Contains(names, name) {
			continue
		}
		if chain, err := w.backup.Tail(ctx, name); err != nil {
			m.err = errors.Join(m.err, err)
		} else {
			m.chains = append(m.chains, chain)
		}
	}
	return m
}
