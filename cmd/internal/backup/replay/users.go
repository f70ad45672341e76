package replay

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
	"troupe/storeactor"
)

// A restore to an earlier point would bring back users who have been deleted since, and permissions that have been
// revoked. Taking the latest users is not a safe default either, because after a break-in they include the intruder. So
// if the users and roles differ between the two points, the operator must choose.
//
// The code compares the two states, and does not scan the entries between them. That also finds a change that happened
// in a period that the continuous backup does not cover, or after an earlier restore. And to get the latest state, it
// needs to read only the newest base backup and the segments after it.

// Users selects where a restore takes the users, the roles and the state of authentication from: the restore point or
// the latest state. The empty value means that the operator has not chosen.
type Users string

// The values of Users.
const (
	UsersOfRestorePoint Users = "moment"
	UsersLatest         Users = "latest"
)

// Check returns an error if u is neither empty nor a known value.
func (u Users) Check() error {
	if u != "" && u != UsersOfRestorePoint && u != UsersLatest {
		return fmt.Errorf("%q must be %s or %s", u, UsersOfRestorePoint, UsersLatest)
	}
	return nil
}

// differencesShownMax limits how many differences the error of askForUsers lists.
const differencesShownMax = 30

// RestoreCluster is Restore for a database that will serve clients. If the users and roles at the restore point of p
// differ from the latest ones in the backup, users decides which to keep, and an empty choice is an error. all must
// have every chain (unbroken series of base backups and log segments) of the backup, including those that Choose did
// not get when it made p.
//
// Unless users is UsersOfRestorePoint, the database also gets the latest revocations of client certificates. A revoked
// client would otherwise be admitted again by members that start with old TLS files.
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
	case users == UsersLatest:
		result.UsersAt = &latest.at
		err = storeactor.ReplaceAuth(path, latest.records)
	default:
		err = askForUsers(fmt.Sprintf("%v and the backup's %v", p.target, latest.at), differences)
	}
	if err == nil && len(latest.revocations) > 0 {
		err = storeactor.AddRecords(path, latest.revocations)
	}
	if err != nil {
		return Result{}, errors.Join(err, removeFile(path))
	}
	return result, nil
}

// RequireSameAccess returns an error that asks for --users, unless two databases have the same users, roles and state
// of authentication. between is the phrase that names the two databases in the error.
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

// latestAccess holds the users and roles at the last restore point that can be read.
type latestAccess struct {
	access
	// revocations are the records of revoked client certificates in the cluster bucket.
	revocations []proto.BucketWrite
	at          continuous.RestorePoint
	// sameTimeline is set if at is on the target's timeline, so that their indexes can be compared.
	sameTimeline bool
}

// latestTimeline returns the timeline that has the present users, and whether it is the timeline that p restores from.
// A timeline is the part of the backup that holds the past of one cluster. The result is the backup's newest timeline,
// if that is unambiguous, began with a restore, and has data that can be restored. Otherwise it is p's timeline. A
// newer cluster that was started empty, perhaps by mistake, is ignored, because it did not inherit the users.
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

// readLatestAccess returns the latest users and roles. It replays the end of the backup into a temporary database at
// path, and removes that database afterwards. The result is nil if p's target is known to be at the end of the backup,
// or if the replay finds no usable base backup or crashes. Corruption in the backup only causes a warning, because it
// may be the very reason for restoring an earlier point.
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
	quiet.Warn = nil // a skipped base backup does not matter: an older one leads to the same state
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
			_ = store.Close() // Close would only report the same crash again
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
		latest.revocations = revocationRecords(store.State().Membership)
	}
	return latest, errors.Join(err, discard(store, path))
}

func revocationRecords(m *proto.Membership) (records []proto.BucketWrite) {
	all := m.Revocations.All()
	for _, id := range slices.Sorted(maps.Keys(all)) {
		records = append(records,
			proto.BucketWrite{Bucket: proto.BucketCluster, Key: []byte(proto.RevocationKeyPrefix + id), Value: all[id].Encode()})
	}
	return records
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
