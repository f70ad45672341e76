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

// withKeyAdvice adds advice to err if an object could not be decrypted for lack of the right key. Without the advice,
// the user could think that the object is lost.
func withKeyAdvice(err error) error {
	if !lacksKey(err) {
		return err
	}
	return fmt.Errorf("%w\n  to read it, pass --identity-file with a file that holds its secret key", err)
}

// Replayer replays a continuous backup. Its methods build a database at a path that must not exist.
type Replayer struct {
	Backup continuous.Backup
	// Phase, if set, is called at the start of each step, with the step's label. It returns a function that receives the
	// step's progress in bytes.
	Phase func(label string) func(done, total int64)
	// Warn, if set, is called for each problem that does not prevent the result.
	Warn func(error)
	// Now, if set, replaces this machine's clock.
	Now func() time.Time
	// OpenFile, if set, opens a downloaded base backup in place of bbolt. The cluster simulator needs this, because its
	// base backups are not bbolt files.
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
	// Open is set if the replay stopped at the end of the chain. Once the chain has grown, a restore of the same target
	// may include more entries.
	Open bool `json:"open"`
	// UsersAt is set if the users and roles were taken from a later restore point. It is that restore point.
	UsersAt *continuous.RestorePoint `json:"users_at,omitempty"`
}

// Restore builds the database for a plan's target at path, without syncing it. If read is set, it is called with the
// finished store. After an error, the file is removed.
func (r Replayer) Restore(ctx context.Context, p Plan, path string, read func(*Store) error) (Result, error) {
	result, err := r.restore(ctx, p, path, read)
	if p.partial == nil || !continuous.Unusable(err) {
		return result, err
	}
	var chains []*continuous.Chain // read the whole chains, because an earlier base backup may avoid the fault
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

// restoreElsewhere retries a restore after a replay has failed. failed is where that replay began, and fault is its
// error. restoreElsewhere tries the remaining base backups that may not need the faulty segment: those in other chains,
// and those whose replay begins at a later segment. An older base backup can begin at a later segment if two members
// took base backups at the same time. There is no retry unless fault is a continuous.ObjectError.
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

// withoutBase takes the error from opening a plan's base backups, and adds advice on what can be restored instead.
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

// reach replays to the target. If the replay meets a faulty object after it has reached and checked the target, reach
// only warns. A fault before that is an error, and so is a crash of the state machine at any point. The error names the
// last restore point that can be restored. earlier, if not nil, is another restorable range of the backup. Except after
// a crash, the error names that range's end if it goes further than the replay did.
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
		// Suggest --to-index. With --to-revision, the replay would look for the last entry with that revision, and so execute
		// the crashing entry again.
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
