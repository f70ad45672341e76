package replay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/storeactor"
)

const keyAdvice = "nothing can be restored without the secret key: pass it with --identity-file"

// withKeyAdvice keeps an object that only lacks its key from passing for a lost one.
func withKeyAdvice(err error) error {
	if !lacksKey(err) {
		return err
	}
	return fmt.Errorf("%w\n  to read it, pass --identity-file with a file that holds its secret key", err)
}

// Replayer replays an archive. Its methods build a database at a path that must not exist.
type Replayer struct {
	Backup continuous.Backup
	// Phase, if set, is told of each step, and returns what is told how many of the step's bytes are done.
	Phase func(label string) func(done, total int64)
	// Warn, if set, is told of what is wrong but does not prevent the result.
	Warn func(error)
	// Now, if set, replaces this machine's clock.
	Now func() time.Time
	// OpenFile, if set, opens a downloaded base in place of bbolt. The cluster simulator's bases are model databases.
	OpenFile func(path string) (storeactor.File, error)
}

func (r Replayer) phase(label string) func(done, total int64) {
	if r.Phase == nil {
		return func(int64, int64) {}
	}
	return r.Phase(label)
}

func (r Replayer) warn(err error) {
	if r.Warn != nil {
		r.Warn(err)
	}
}

// Result describes a restored database.
type Result struct {
	Chain        string                  `json:"chain"`
	Series       string                  `json:"series"`
	Base         string                  `json:"base"`
	RestorePoint continuous.RestorePoint `json:"moment"`
	// Open says that the replay ended with the chain, so that the same target may give more once that has grown.
	Open bool `json:"open"`
	// UsersAt is set if the users and roles are those of a later moment.
	UsersAt *continuous.RestorePoint `json:"users_at,omitempty"`
}

// Restore builds the database of a plan's target at path, without syncing it. read, if set, may read it at the end.
// After an error the file is gone.
func (r Replayer) Restore(ctx context.Context, p Plan, path string, read func(*Store) error) (Result, error) {
	result, err := r.restore(ctx, p, path, read)
	if p.partial == nil || !continuous.Unusable(err) {
		return result, err
	}
	var chains []*continuous.Chain // an earlier base may avoid the fault
	for _, c := range p.partial {
		whole, err := r.Backup.Chain(ctx, c.Name)
		if err != nil {
			return Result{}, err
		}
		chains = append(chains, whole)
	}
	wider, err := chooseLatest(chains)
	if err != nil {
		return Result{}, err
	}
	wider.others = p.others
	return r.restore(ctx, wider, path, read)
}

func (r Replayer) restore(ctx context.Context, p Plan, path string, read func(*Store) error) (Result, error) {
	store, from, err := r.openFirst(ctx, p.starts, path, p.target.Revision)
	if err != nil {
		return Result{}, p.withoutBase(err)
	}
	playback := r.newPlayback(store, from, p.target)
	if fault := r.reach(ctx, playback, p.earlier); fault != nil {
		if err := discard(store, path); err != nil {
			return Result{}, errors.Join(fault, err)
		}
		return r.restoreElsewhere(ctx, p, from, fault, path, read)
	}
	err = store.settle(ctx)
	if err == nil {
		err = store.Stop()
	}
	if err == nil && read != nil {
		err = read(store)
	}
	if err = errors.Join(err, store.Close()); err != nil {
		return Result{}, errors.Join(err, removeFile(path))
	}
	if p.others != nil {
		r.warn(fmt.Errorf("%v was taken from chain %s; %w", p.target, from.chain.Name, p.others))
	}
	return Result{
		Chain: from.chain.Name, Series: from.chain.Series, Base: from.base.Name, RestorePoint: playback.at,
		Open: !playback.reached && p.target.Index == 0,
	}, nil
}

// restoreElsewhere answers the fault of a replay with the untried bases that may not need the faulty segment: those of
// other chains, and those that begin at a later segment. Two members that take bases at once can leave such a pair.
func (r Replayer) restoreElsewhere(ctx context.Context, p Plan, failed start, fault error, path string,
	read func(*Store) error) (Result, error) {
	p.starts = slices.DeleteFunc(slices.Clone(p.starts[slices.Index(p.starts, failed)+1:]), func(s start) bool {
		return s.chain == failed.chain && s.base.Base.Segment <= failed.base.Base.Segment
	})
	if len(p.starts) == 0 || !continuous.Unusable(fault) {
		return Result{}, fault
	}
	result, err := r.restore(ctx, p, path, read)
	if err != nil {
		return Result{}, fmt.Errorf("%w\n  another base fails too: %w", fault, withoutAdvice{err})
	}
	if result.Chain == failed.chain.Name {
		r.warn(fmt.Errorf("%w; used the base %s instead", withoutAdvice{fault}, result.Base))
		return result, nil
	}
	warning := fmt.Errorf("%w; used chain %s instead", withoutAdvice{fault}, result.Chain)
	if result.Open && p.target.Revision != 0 {
		warning = fmt.Errorf("%w; that ends at %v, so the last changes to leases and users may be missing", warning, p.target)
	}
	r.warn(warning)
	return result, nil
}

// withoutBase adds what else can be restored to the errors of all of a plan's bases.
func (p Plan) withoutBase(err error) error {
	switch {
	case !continuous.Unusable(err):
		return err
	case lacksKey(err):
		return fmt.Errorf("%w\n  %s", err, keyAdvice)
	case p.earlier != nil:
		return withLastRestorePoint(err, p.earlier.chain.Name, p.earlier.To)
	}
	return fmt.Errorf("%w\n  no earlier moment can be restored; `troupectl backup list` shows any later bases", err)
}

// reach replays to the target. A fault beyond a confirmed moment that is the target is only a warning. earlier,
// if not nil, is offered after a fault if it goes further than the replay.
func (r Replayer) reach(ctx context.Context, playback *playback, earlier *span) error {
	t, chain := playback.target, playback.from.chain
	err := playback.replay(ctx, r.phase("Replaying"))
	if err != nil && !continuous.Unusable(err) {
		return err
	}
	crashed := errors.Is(err, errCrashed)
	if err != nil && (crashed || t.compare(playback.checked) > 0 && t.Index != playback.at.Index) {
		if !crashed && earlier != nil && earlier.To.Index > playback.checked.Index {
			return withLastRestorePoint(withKeyAdvice(err), earlier.chain.Name, earlier.To)
		} else if !crashed {
			return withLastRestorePoint(withKeyAdvice(err), chain.Name, playback.checked)
		}
		// To find the last moment of a revision, a replay would execute the entry again.
		return fmt.Errorf("%w\n  the last moment that can be restored is %v: --chain %s --to-index %d", err,
			playback.checked, chain.Name, playback.checked.Index)
	}
	if err == nil && !playback.reached {
		err = playback.from.Fault
	}
	playback.reached = playback.reached || err != nil
	if err != nil && t.Revision != 0 {
		r.warn(fmt.Errorf("%w; the keys are complete, but the last changes to leases and users at %v may be missing",
			err, t))
	} else if err != nil {
		r.warn(err)
	}
	for _, fault := range chain.ShownFaults() {
		if err == nil || fault.Error() != err.Error() {
			r.warn(fmt.Errorf("%w; this restore did without it", fault))
		}
	}
	return nil
}
