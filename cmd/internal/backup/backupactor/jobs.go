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

// worker does the I/O of the jobs, and decides nothing.
type worker struct {
	cfg       *Config
	backup    continuous.Backup
	now, wall func() time.Time
	// payload belongs to the job buildSegment, of which one runs at a time.
	payload *continuous.Builder
}

// databaseCopy is what the jobs of one base share. They run one at a time.
type databaseCopy struct {
	snapshot snapshotactor.Snapshot
	payload  *continuous.Builder
}

func newWorker(cfg *Config, c clock) *worker {
	store := objectstore.Observed{Store: cfg.Store, Progress: actors.Progress} // a job of many calls is not stuck
	return &worker{cfg: cfg, backup: continuous.Backup{Store: store}, now: c.now, wall: c.wallNow,
		payload: continuous.NewBuilder(nil)}
}

// run does a job and returns its result. database is nil unless a base holds a copy.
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
		text, _ = w.cfg.OriginFile.Read() // without it the origin is continuous.Running, from which no reader concludes much
		if kind := continuous.OriginKind(bytes.TrimSpace(text)); kind.Known() {
			m.bootstrap = kind
		}
	}
	m.exclusive, m.err = w.exclusive(ctx)
	return m
}

func (w *worker) exclusive(ctx context.Context) (bool, error) {
	// Exclusive depends on the type of the store, which objectstore.Observed hides.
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
	// An upload may have reached another store, which has nothing before it, and which may be gone again by now.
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

// holds is Claimant.Holds.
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
			break // what was read is kept, and the next segment meets the error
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
	if j.head == nil { // a chain's first segment follows none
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
	began, payload := w.now(), continuous.NewBuilder(j.keys.recipients) // the last object names the keys too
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
	// Compression takes at most half a core. The core knows of a cancellation, which it has caused.
	_ = actors.Pause(ctx, 2*busy-w.now().Sub(began))
	return baseUploaded{header: object.Header, stored: len(object.Data)}
}

// completeBase stores the last object of a base, and fails if the store is not that of the base's segment. The base
// would stay there as a fault unless it is discarded.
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

// create stores an object of a base. Its name is random, so one that exists is an earlier attempt.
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
			return nil // it was pruned, or the store exchanged: the next listing tells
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
