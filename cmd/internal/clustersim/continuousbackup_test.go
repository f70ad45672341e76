package clustersim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/cmd/internal/backup/backupactor"
	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/snapshotactor"
	"troupe/proto"
	"troupe/storeactor"
	"troupe/storeactor/filetest"
)

// configureBackup draws intervals so short that a run has several segments and bases. One run in three prunes.
func (w *world) configureBackup(seed uint64) {
	a := &w.cfg.Archive
	a.URL = "/simulated-archive" // which is never opened
	a.FlushInterval = 300*time.Millisecond + w.upTo(time.Second)
	if w.disks != nil || w.network != nil { // these runs are long
		a.FlushInterval *= 3
	}
	a.BaseInterval, a.Retention = time.Duration(3+w.random.IntN(12))*a.FlushInterval, 0
	if seed%3 == 1 {
		a.Retention = requestDelayElections*w.cfg.Election + w.upTo(6*a.FlushInterval)
	}
	w.backup.latency, w.backup.writers = w.upTo(40*time.Millisecond), map[string]string{}
	w.backup.shared, w.backup.glitchOdds = newVolume(), 60
}

func (p *process) wireBackup(cfg backupactor.Config) backupactor.Config {
	cfg.Store, cfg.Source = bucketClient{p}, backupSource{cfg.Source, p}
	cfg.ChainList, cfg.OriginFile = smallFile{p, &p.chainList}, smallFile{p, &p.originFile}
	cfg.MemoryFile = smallFile{p, &p.memoryFile}
	if p.w.accidents == nil { // only there do the members have the flags of an owner
		cfg.Ownership = nil
	}
	cfg.WallClock = func(now time.Time) time.Time { return now.Add(p.clockError) }
	p.backupWriter.metrics, p.backupWriter.readFrom = prometheus.NewRegistry(), map[string]*volume{}
	cfg.Metrics = p.backupWriter.metrics
	return p.mutateBackup(cfg)
}

// smallFile is replaced atomically, after the time of a sync.
type smallFile struct {
	p    *process
	text *[]byte
}

func (f smallFile) Read() ([]byte, error) { return *f.text, nil }

func (f smallFile) Write(_ context.Context, text []byte) error {
	f.p.waitForDisk()
	*f.text = text
	return nil
}

// backupSource is the daemon's source, with snapshots that are model databases.
type backupSource struct {
	backupactor.Source
	p *process
}

// Linearize ends with the turn in which the member falls behind. The daemon ends it from another goroutine, at a moment
// that the seed does not decide.
func (s backupSource) Linearize(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s.p.cancelWhenBehind = append(s.p.cancelWhenBehind, cancel)
	return s.Source.Linearize(ctx)
}

func (s backupSource) Snapshot(ctx context.Context) (snapshotactor.Snapshot, error) {
	snapshot, err := s.Source.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	return modelSnapshot{snapshot, s.p.w}, nil
}

type modelSnapshot struct {
	snapshotactor.Snapshot
	w *world
}

// Inspect takes the revision from the agreed log. A restore compares it with the database's.
func (s modelSnapshot) Inspect() (info storeactor.DatabaseInfo, err error) {
	content, err := io.ReadAll(io.NewSectionReader(s, 0, s.Size()))
	if err != nil {
		return info, err
	}
	model, err := filetest.LoadModelFile(content, filetest.ModelOptions{})
	if err != nil {
		return info, err
	}
	info.SnapshotInfo, err = model.Inspect()
	if s.w.forming != nil { // which has no model of the log
		info.Revision = revisionOf(content)
	} else {
		info.Revision = proto.Revision(s.w.log[info.Index].revision)
	}
	return info, err
}

func openModel(path string) (storeactor.File, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return filetest.LoadModelFile(content, filetest.ModelOptions{})
}

// awaitBackup waits until the latest moment of the archive can be restored, and includes all that was applied before.
func (w *world) awaitBackup() {
	last := proto.Index(len(w.log) - 1)
	var blocker error
	for end := w.now() + 2*time.Minute; w.now() < end; w.sleep(w.cfg.Archive.FlushInterval / 2) {
		if blocker = w.backupReaches(last); blocker == nil {
			return
		}
	}
	w.fail(liveness, "waited two minutes until the archive reaches entry %d: %v%s", last, blocker, w.describe())
}

// outliveRetention lets the chains before a gap expire.
func (w *world) outliveRetention() {
	if a := w.cfg.Archive; a.Retention > 0 && w.count["archive gap"] > 0 {
		w.sleep(a.Retention + 2*a.FlushInterval)
	}
}

// ownChains leaves out the chains of a cluster that a restore has replaced.
func (w *world) ownChains(chains []*continuous.Chain) []*continuous.Chain {
	return slices.DeleteFunc(slices.Clone(chains), func(c *continuous.Chain) bool { return w.isEarlier(c.Series) })
}

func (w *world) isEarlier(series string) bool {
	return slices.Contains(w.backup.earlierSeries, series)
}

func (w *world) backupReaches(index proto.Index) error {
	chains, err := continuous.Backup{Store: w.backup.shared}.Chains(context.Background())
	if err != nil {
		return err
	}
	chains = w.ownChains(chains)
	err = errors.New("there is no chain")
	// A member that has never joined a chain, and cannot check it, begins a series of its own.
	for _, timeline := range continuous.Timelines(chains) {
		var last *continuous.Span
		if _, last, err = timeline.Latest(); err != nil {
			continue
		}
		if last.To.Index >= index {
			return nil
		}
		err = fmt.Errorf("series %s ends with entry %d", timeline[0].Series, last.To.Index)
	}
	return err
}

// checkBackup verifies every chain, and restores the end of each span and a random moment in it. It runs after the
// last step, because a replay has goroutines of its own.
func (w *world) checkBackup(scratchDir string) {
	ctx, path := context.Background(), filepath.Join(scratchDir, "db")
	replayer := replay.Replayer{Backup: continuous.Backup{Store: w.backup.shared, Identities: w.identities(allKeys)},
		OpenFile: openModel, Now: w.clock.Now}
	chains, err := replayer.Backup.Chains(ctx)
	if err != nil {
		w.fail(backupRestores, "%v", err)
	}
	if len(chains) < len(w.backup.chains) {
		w.count["archive chain deleted"]++
	}
	for _, chain := range chains {
		fromStray := func(err error) bool { // what a stray refers to is in another store, and readers are right to say so
			return isAny(err, []error{continuous.ErrMissing, continuous.ErrForeign}) &&
				w.allowsException(strayObject, w.backup.shared.hasStray(chain.Name))
		}
		replayer.Warn = func(err error) {
			if !fromStray(err) {
				w.fail(backupRestores, "a restore warns: %v", err)
			}
		}
		if w.isEarlier(chain.Series) {
			w.count["archive of an earlier cluster restored"] += len(chain.Spans)
		}
		for _, span := range chain.Spans {
			between := span.From.Index + proto.Index(w.random.Uint64N(uint64(span.To.Index-span.From.Index+1)))
			for _, index := range []proto.Index{span.To.Index, between} {
				got, err := w.restoreExactly(replayer, []*continuous.Chain{chain}, replay.Target{Index: index}, path)
				if err != nil || got.Index != index {
					w.fail(backupRestores, "%s at index %d gives index %d: %v", chain.Name, index, got.Index, err)
				}
				w.count["archive restored"]++
			}
		}
		result, err := replayer.Verify(ctx, chain, path)
		if err := errors.Join(append(slices.DeleteFunc(result.Faults, fromStray), err)...); err != nil {
			w.fail(backupRestores, "%s does not verify: %v", chain.Name, err)
		}
		w.count["archive base compared"] += result.Compared
	}
}

// restoreExactly restores a target, and compares the database with the model at the moment that the restore names.
func (w *world) restoreExactly(r replay.Replayer, chains []*continuous.Chain, t replay.Target, path string) (
	continuous.RestorePoint, error) {
	ctx := context.Background()
	plan, err := r.Choose(ctx, chains, t)
	if err != nil {
		return continuous.RestorePoint{}, err
	}
	keys := keyspace{}
	var state *storeactor.State
	result, err := r.Restore(ctx, plan, path, func(store *replay.Store) error {
		state = store.State()
		return store.Keys(ctx, keyOf(0), keyOf(lockSlot+1), func(kv *mvccpb.KeyValue) error {
			keys[slotOf(kv.Key)] = recordOf(kv)
			return nil
		})
	})
	if err != nil {
		return continuous.RestorePoint{}, err
	}
	log, at := w.log, result.RestorePoint
	if w.isEarlier(result.Series) {
		log = w.backup.earlier
	}
	switch {
	case int(at.Index) >= len(log):
		err = fmt.Errorf("the cluster's log ends at %d", len(log)-1)
	case state.Applied != at.Index || state.Revision != at.Revision || !maps.Equal(keys, log[at.Index].keys):
		err = fmt.Errorf("has %v at index %d, want %v at %+v", keys, state.Applied, log[at.Index].keys, at)
	default:
		err = log[at.Index].differsFrom(state)
	}
	return at, errors.Join(err, os.Remove(path))
}
