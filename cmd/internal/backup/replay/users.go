package replay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
	"troupe/storeactor"
)

// A restore to an earlier moment would bring back a user who has been deleted since, and every revoked permission.
// Taking the latest users is no safe default either: after a break-in they include the intruder. So if the two differ,
// the operator must choose.
//
// The two states are compared, rather than the entries between them. That also finds a change in a gap of the archive
// or after an earlier restore, and reads only the newest base with its segments.

// Users says which users, roles and state of authentication a restore gets. Empty means that nobody has chosen.
type Users string

// The choices.
const (
	UsersOfRestorePoint Users = "moment"
	UsersLatest         Users = "latest"
)

// Check refuses an unknown choice.
func (u Users) Check() error {
	if u != "" && u != UsersOfRestorePoint && u != UsersLatest {
		return fmt.Errorf("%q must be %s or %s", u, UsersOfRestorePoint, UsersLatest)
	}
	return nil
}

// differencesShownMax bounds the lines of a refusal.
const differencesShownMax = 30

// RestoreCluster is Restore for a database that will serve clients. all are the archive's chains, also those that the
// plan was not chosen from.
func (r Replayer) RestoreCluster(ctx context.Context, p Plan, all []*continuous.Chain, users Users, path string,
	read func(*Store) error) (Result, error) {
	if p.target.Latest() || users == UsersOfRestorePoint {
		return r.Restore(ctx, p, path, read)
	}
	latest, err := r.readLatestAccess(ctx, p, all, path)
	if err != nil {
		return Result{}, fmt.Errorf("read the latest users, which --users=moment does without: %w", err)
	}
	var own access
	result, err := r.Restore(ctx, p, path, func(s *Store) (err error) {
		if own, err = s.access(); err != nil || read == nil {
			return err
		}
		return read(s)
	})
	if err != nil || latest == nil || latest.sameTimeline && latest.at.Index <= result.RestorePoint.Index {
		return result, err
	}
	differences := own.changesTo(latest.access)
	switch {
	case len(differences) == 0:
		return result, nil
	case users == UsersLatest:
		result.UsersAt = &latest.at
		err = storeactor.ReplaceAuth(path, latest.records)
	default:
		err = askForUsers(fmt.Sprintf("%v and the backup's %v", p.target, latest.at), differences)
	}
	if err != nil {
		return Result{}, errors.Join(err, removeFile(path))
	}
	return result, nil
}

// RequireSameAccess fails, and asks for --users, unless two databases have the same users, roles and state of
// authentication. between names the two.
func RequireSameAccess(earlier, later storeactor.DatabaseInfo, between string) error {
	before, errBefore := decodeAccess(earlier.AuthEnabled, earlier.AuthRecords)
	after, errAfter := decodeAccess(later.AuthEnabled, later.AuthRecords)
	if err := errors.Join(errBefore, errAfter); err != nil {
		return err
	}
	if differences := before.changesTo(after); len(differences) > 0 {
		return askForUsers(between, differences)
	}
	return nil
}

func askForUsers(between string, differences []string) error {
	if more := len(differences) - differencesShownMax; more > 0 {
		differences = append(differences[:differencesShownMax], fmt.Sprintf("... and %d more", more))
	}
	return fmt.Errorf("access has changed between %s:\n    %s\n"+
		"  pass --users=latest to keep these changes, or --users=moment to undo them, as after a break-in", between,
		strings.Join(differences, "\n    "))
}

// latestAccess is the users and roles at the last moment that can be read.
type latestAccess struct {
	access
	at continuous.RestorePoint
	// sameTimeline says that the index of at can be compared with the target's.
	sameTimeline bool
}

// latestTimeline returns the history with the present users: that of the plan, unless a restored cluster has replaced
// it. A cluster that was started empty, as by mistake, has no users to offer.
func latestTimeline(p Plan, all []*continuous.Chain) (h continuous.Timeline, same bool) {
	hasTarget := func(h continuous.Timeline) bool {
		return slices.ContainsFunc(h, func(c *continuous.Chain) bool { return c.Name == p.starts[0].chain.Name })
	}
	timelines := continuous.Timelines(all)
	newest, err := Newest(timelines)
	if err == nil && newest.Origin().Kind == continuous.Restored && len(spansOf(newest)) > 0 {
		return newest, hasTarget(newest)
	}
	return timelines[slices.IndexFunc(timelines, hasTarget)], true
}

// readLatestAccess replays the end of the archive at path, and removes that database. The result is nil if nothing
// later can be read. Damage is only a warning, because it may be why an earlier moment is restored.
func (r Replayer) readLatestAccess(ctx context.Context, p Plan, all []*continuous.Chain, path string) (
	_ *latestAccess, err error) {
	h, same := latestTimeline(p, all)
	warn := func(err error) {
		r.warn(fmt.Errorf("later changes of users and roles may be undone unnoticed: %w", withoutAdvice{err}))
	}
	if err := CheckLatest(h); err != nil {
		warn(err)
	}
	end := plan(spansOf(h), Target{})
	if _, last := end.End(); same && p.target.Index >= last.Index {
		return nil, nil
	}
	quiet := r
	quiet.Warn = nil // an older base leads to the same end
	store, from, err := quiet.openFirst(ctx, end.starts, path, 0)
	if continuous.Unusable(err) {
		warn(err)
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	playback := r.newPlayback(store, from, Target{})
	err = playback.replay(ctx, r.phase("Checking"))
	if continuous.Unusable(err) {
		warn(err)
		if errors.Is(err, errCrashed) {
			_ = store.Close() // it repeats the crash
			return nil, removeFile(path)
		}
		err = nil
	}
	latest := &latestAccess{at: playback.at, sameTimeline: same}
	if err == nil {
		err = store.Stop()
	}
	if err == nil {
		latest.access, err = store.access()
	}
	return latest, errors.Join(err, discard(store, path))
}

// access reads the users and roles of a store that has been stopped.
func (s *Store) access() (access, error) {
	view, err := s.file.View()
	if err != nil {
		return access{}, err
	}
	defer view.Release()
	var records []proto.BucketWrite
	for _, bucket := range []proto.Bucket{proto.BucketAuth, proto.BucketAuthUsers, proto.BucketAuthRoles} {
		if err := view.Scan(bucket, nil, nil, func(key, value []byte) bool {
			records = append(records, proto.BucketWrite{Bucket: bucket, Key: slices.Clone(key), Value: slices.Clone(value)})
			return true
		}); err != nil {
			return access{}, err
		}
	}
	return decodeAccess(s.State().AuthEnabled, records)
}
