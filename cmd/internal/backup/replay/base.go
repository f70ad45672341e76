package replay

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
	"troupe/storeactor"
)

// open downloads a base backup to path, which must not exist, and opens it as a Store. If the download or the opening
// fails, the file is removed.
func (r Replayer) open(ctx context.Context, base *continuous.Header, path string, revisionMax proto.Revision) (
	*Store, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	err = r.Backup.ReadBase(ctx, base, f, r.phase("Reading"))
	var store *Store
	if err = errors.Join(err, f.Close()); err == nil {
		store, err = r.load(base, path, revisionMax)
	}
	if err != nil {
		return nil, errors.Join(err, removeFile(path))
	}
	return store, nil
}

func (r Replayer) load(base *continuous.Header, path string, revisionMax proto.Revision) (*Store, error) {
	store, err := OpenStore(path, StoreOptions{LeaseTTLMin: base.Base.LeaseTTLMin, revisionMax: revisionMax,
		openFile: r.OpenFile})
	if errors.Is(err, storeactor.ErrFileDamaged) {
		cause, _, _ := strings.Cut(err.Error(), "; ") // drops the advice, which applies only to a member's database
		return nil, continuous.Faulty(base.Name, continuous.ErrAltered, "its database is invalid: "+cause)
	} else if err != nil {
		return nil, err
	}
	if state, at := store.State(), base.Base.At; state.Applied != at.Index || state.Revision != at.Revision {
		detail := fmt.Sprintf("its database has index %d and revision %d, its header %d and %d", state.Applied,
			state.Revision, at.Index, at.Revision)
		return nil, errors.Join(continuous.Faulty(base.Name, continuous.ErrAltered, detail), store.Close())
	}
	return store, nil
}

func removeFile(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// discard closes a store and removes its database.
func discard(store *Store, path string) error { return errors.Join(store.Close(), removeFile(path)) }

// openFirst tries the base backups in starts in order, and opens the first usable one. It then warns of each that it
// has skipped.
func (r Replayer) openFirst(ctx context.Context, starts []start, path string, revisionMax proto.Revision) (
	*Store, start, error) {
	var faults []error
	for _, from := range starts {
		store, err := r.open(ctx, from.base, path, revisionMax)
		if continuous.Unusable(err) {
			faults = append(faults, err)
			continue
		}
		for i := 0; err == nil && i < len(faults); i++ {
			r.warn(fmt.Errorf("%w; using the base %s instead", faults[i], from.base.Name))
		}
		return store, from, err
	}
	return nil, start{}, errors.Join(faults[:min(len(faults), continuous.FaultsShownMax)]...)
}

func lacksKey(err error) bool {
	return errors.Is(err, continuous.ErrNoKey) || errors.Is(err, continuous.ErrWrongKey)
}
