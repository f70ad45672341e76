package clustersim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/cmd/internal/backup/archive"
	"troupe/cmd/internal/backup/archiveactor"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/snapshotactor"
	"troupe/proto"
	"troupe/storeactor"
)

// configureArchive draws intervals so short that a run has several segments and bases. One run in three prunes.
func (w *world) configureArchive(seed uint64) {
	a := &w.cfg.Archive
	a.URL = "/simulated-archive" // wireArchive replaces the store before it is used
	a.FlushInterval = 300*time.Millisecond + w.upTo(time.Second)
	if w.disks != nil || w.network != nil { // these runs are long
		a.FlushInterval *= 3
	}
	a.BaseInterval, a.Retention = time.Duration(3+w.random.IntN(12))*a.FlushInterval, 0
	if seed%3 == 1 {
		a.Retention = requestDelayElections*w.cfg.Election + w.upTo(6*a.FlushInterval)
	}
	w.archive.latency, w.archive.writers = w.upTo(40*time.Millisecond), map[string]string{}
}

func (p *process) wireArchive(cfg archiveactor.Config) archiveactor.Config {
	cfg.Store, cfg.ChainList, cfg.Source = bucketClient{p}, chainList{p}, archiveSource{cfg.Source, p}
	return cfg
}

// chainList is replaced atomically, after the time of a sync.
type chainList struct{ p *process }

func (l chainList) Read() ([]byte, error) { return l.p.chainList, nil }

func (l chainList) Write(_ context.Context, text []byte) error {
	l.p.waitForDisk()
	l.p.chainList = text
	return nil
}

// archiveSource is the daemon's source, with snapshots that are model databases.
type archiveSource struct {
	archiveactor.Source
	p *process
}

func (s archiveSource) Snapshot(ctx context.Context) (snapshotactor.Snapshot, error) {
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
	model, err := storeactor.LoadModelFile(content, storeactor.ModelOptions{})
	if err != nil {
		return info, err
	}
	info.SnapshotInfo, err = model.Inspect()
	info.Revision = proto.Revision(s.w.log[info.Index].revision)
	return info, err
}

func openModel(path string) (storeactor.File, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return storeactor.LoadModelFile(content, storeactor.ModelOptions{})
}

// awaitArchive waits until the latest moment of the archive can be restored, and includes all that was applied before.
func (w *world) awaitArchive() {
	last := proto.Index(len(w.log) - 1)
	var obstacle error
	for end := w.now() + 2*time.Minute; w.now() < end; w.sleep(w.cfg.Archive.FlushInterval / 2) {
		if obstacle = w.archiveReaches(last); obstacle == nil {
			return
		}
	}
	w.fail(liveness, "waited two minutes until the archive reaches entry %d: %v%s", last, obstacle, w.describe())
}

// outliveRetention lets the chains before a gap expire.
func (w *world) outliveRetention() {
	if a := w.cfg.Archive; a.Retention > 0 && w.count["archive gap"] > 0 {
		w.sleep(a.Retention + 2*a.FlushInterval)
	}
}

func (w *world) archiveReaches(index proto.Index) error {
	chains, err := archive.Archive{Store: &w.archive.objects}.Chains(context.Background())
	if err != nil {
		return err
	}
	chains = slices.DeleteFunc(chains, func(c *archive.Chain) bool {
		return slices.Contains(w.archive.earlierChains, c.Name)
	})
	err = errors.New("there is no chain")
	// A member that has never joined a chain, and cannot check it, begins a series of its own.
	for _, history := range archive.Histories(chains) {
		var last *archive.Span
		if _, last, err = history.Latest(); err != nil {
			continue
		}
		if last.To.Index >= index {
			return nil
		}
		err = fmt.Errorf("series %s ends with entry %d", history[0].Series, last.To.Index)
	}
	return err
}

// checkArchive verifies every chain, and restores the end of each span and a random moment in it. It runs after the
// last step, because a replay has goroutines of its own.
func (w *world) checkArchive(scratchDir string) {
	ctx, path := context.Background(), filepath.Join(scratchDir, "db")
	replayer := replay.Replayer{Archive: archive.Archive{Store: &w.archive.objects}, OpenFile: openModel,
		Now: w.clock.Now, Warn: func(err error) { w.fail(archiveRestores, "a restore warns: %v", err) }}
	chains, err := replayer.Archive.Chains(ctx)
	if err != nil {
		w.fail(archiveRestores, "%v", err)
	}
	if len(chains) < len(w.archive.chains) {
		w.count["archive chain deleted"]++
	}
	for _, chain := range chains {
		log := w.log
		if slices.Contains(w.archive.earlierChains, chain.Name) {
			log = w.archive.earlier
			w.count["archive of an earlier cluster restored"] += len(chain.Spans)
		}
		for _, span := range chain.Spans {
			between := span.From.Index + proto.Index(w.random.Uint64N(uint64(span.To.Index-span.From.Index+1)))
			for _, index := range []proto.Index{span.To.Index, between} {
				if err := restoreAndCompare(replayer, chain, index, path, log); err != nil {
					w.fail(archiveRestores, "%s at index %d: %v", chain.Name, index, err)
				}
				w.count["archive restored"]++
			}
		}
		verdict, err := replayer.Verify(ctx, chain, path)
		if err := errors.Join(append(verdict.Faults, err)...); err != nil {
			w.fail(archiveRestores, "%s does not verify: %v", chain.Name, err)
		}
		w.count["archive base compared"] += verdict.Compared
	}
}

func restoreAndCompare(r replay.Replayer, chain *archive.Chain, index proto.Index, path string, log []*entry) error {
	plan, err := r.Choose(context.Background(), []*archive.Chain{chain}, replay.Target{Index: index})
	if err != nil {
		return err
	}
	if int(index) >= len(log) {
		return fmt.Errorf("the cluster's log ends at %d", len(log)-1)
	}
	ctx, want := context.Background(), log[index]
	_, err = r.Restore(ctx, plan, path, func(store *replay.Store) error {
		var keys keyspace
		err := store.Keys(ctx, keyOf(0), keyOf(len(keys)), func(kv *mvccpb.KeyValue) error {
			keys[slotOf(kv.Key)] = recordOf(kv)
			return nil
		})
		if applied := store.State().Applied; err == nil && (applied != index || keys != want.keys) {
			err = fmt.Errorf("has %v at index %d, want %v", keys, applied, want.keys)
		}
		return errors.Join(err, want.differsFrom(store.State()))
	})
	if err != nil {
		return err
	}
	return os.Remove(path)
}
