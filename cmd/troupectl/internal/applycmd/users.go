package applycmd

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"google.golang.org/grpc"

	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/troupectl/internal/planner"
	"troupe/cmd/troupectl/internal/snapshot"
	"troupe/proto"
	"troupe/storeactor"
)

// A snapshot contains the users and roles of the time when it was taken, so restoring it can bring back access that has
// been revoked since. Keeping the running cluster's users is not a safe default either, because after a break-in they
// include the intruder. So if the two differ, the operator must choose with --users, as for `troupectl backup restore`.

// usersFile is the file in the cluster directory that holds the running cluster's users during a restore with
// --users=latest. If the restore is interrupted, the next run needs this file, because the old cluster may be stopped
// by then.
const usersFile = "restore-users"

// replacesData reports whether the plan restores the snapshot on any host.
func replacesData(w planner.World) bool {
	groups, _ := planner.Plan(w)
	return slices.ContainsFunc(groups, func(steps []planner.Step) bool { return steps[0].Kind == planner.Swap })
}

// chooseUsers decides whether the restored cluster gets the snapshot's users or the running cluster's users. It returns
// an error if the two differ and the operator has not chosen with --users. If nothing was chosen and the cluster cannot
// be read, the snapshot's users apply, normally with a warning.
func (r *run) chooseUsers(ctx context.Context, f facts) error {
	begun := f.BegunRestore()
	choice := cmp.Or(r.users, begun.Users)
	if r.users == "" && choice != "" {
		r.say(fmt.Sprintf("The interrupted restore had --users=%s, which still counts.", choice))
	}
	r.flags.Restore.Users = choice
	if choice == replay.UsersOfRestorePoint {
		r.warnOfOpenSnapshot(f.World)
		return nil
	}
	r.begin("reading the running cluster's users")
	latest, err := r.readCluster(ctx, f)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil && choice == replay.UsersLatest:
		return r.resumeUsers(ctx, begun, err)
	case errors.As(err, new(*fs.PathError)): // a local file error, not a failure of the cluster
		return fmt.Errorf("the cluster's users cannot be compared with the snapshot's: %w. Remove the cause, or pass "+
			"--users=moment for the snapshot's users", err)
	case err != nil && (!f.NeverRan() || r.restoring.AuthEnabled):
		r.warnOnce(fmt.Sprintf("the cluster's users cannot be read (%v). The snapshot's users count, SO ACCESS THAT WAS "+
			"WITHDRAWN SINCE COMES BACK. Withdraw it again after the restore", err))
	case err == nil && choice == replay.UsersLatest:
		return r.replaceUsers(ctx, latest.AuthRecords)
	case err == nil:
		if err := r.requireSameUsers(latest); err != nil {
			return err
		}
	}
	r.warnOfOpenSnapshot(f.World)
	return nil
}

func (r *run) warnOfOpenSnapshot(w planner.World) {
	if !r.restoring.AuthEnabled && !w.NeverRan() && !r.recovers {
		r.warnOnce("the snapshot has users turned off, so any certificate will read and write all keys")
	}
}

// readCluster downloads a snapshot of the running cluster and reads the users from it, because no other API call
// returns the users' password hashes.
func (r *run) readCluster(ctx context.Context, f facts) (info storeactor.DatabaseInfo, _ error) {
	if !slices.ContainsFunc(f.Hosts, func(h planner.Host) bool { return h.Responds }) {
		return info, errors.New("no member answers")
	}
	if err := os.MkdirAll(r.scratch(), 0o700); err != nil {
		return info, err
	}
	file := filepath.Join(r.scratch(), "running.db")
	defer func() { _ = os.Remove(file) }() // frees the space early; the end of the run removes the whole scratch folder
	err := r.cluster.connect(ctx, f.confirming, func(conn *grpc.ClientConn) error {
		return snapshotfile.Write(ctx, file, func(w io.Writer) error {
			return snapshot.Download(ctx, conn, true, w, func(int64, int64) {})
		}, nil)
	})
	if err != nil {
		return info, err
	}
	return storeactor.InspectDatabase(file, "")
}

func (r *run) requireSameUsers(latest storeactor.DatabaseInfo) error {
	own, err := storeactor.InspectDatabase(r.snapshot, "")
	if err != nil {
		return err
	}
	return replay.RequireSameAccess(own, latest, r.snapshot+" and the running cluster")
}

// resumeUsers handles --users=latest when the cluster's users cannot be read. It uses the users that an interrupted run
// has saved in usersFile, and fails if there are none. unreadable is the error from reading the cluster.
func (r *run) resumeUsers(ctx context.Context, begun planner.Restore, unreadable error) error {
	var records []proto.BucketWrite
	text, err := os.ReadFile(filepath.Join(r.dir.Path, usersFile))
	if err != nil || fmt.Sprintf("%x", sha256.Sum256(text)) != begun.UsersDigest || json.Unmarshal(text, &records) != nil {
		return fmt.Errorf("--users=latest needs the cluster's users, which cannot be read: %w. Start a member, or pass "+
			"--users=moment for the snapshot's users", unreadable)
	}
	return r.replaceUsers(ctx, records)
}

// replaceUsers writes a copy of the snapshot in which records replace the users, the roles and whether authentication
// is on. The hosts then get that copy instead of the original file.
func (r *run) replaceUsers(ctx context.Context, records []proto.BucketWrite) error {
	text, _ := json.Marshal(records) // cannot fail: only numbers and bytes
	r.flags.Restore.UsersDigest = fmt.Sprintf("%x", sha256.Sum256(text))
	if r.dryRun {
		return nil
	}
	err := errors.Join(os.MkdirAll(r.scratch(), 0o700),
		snapshotfile.StateFile(filepath.Join(r.dir.Path, usersFile)).Write(ctx, text))
	if err != nil {
		return err
	}
	r.sent.path = filepath.Join(r.scratch(), "latest-users.db")
	if _, err := snapshotfile.Create(ctx, r.sent.path, func(database string) error {
		if err := copyDatabase(ctx, r.snapshot, database, r.restoring.Bytes-sha256.Size); err != nil {
			return err
		}
		return storeactor.ReplaceAuth(database, records)
	}, nil); err != nil {
		return err
	}
	r.sent.digest, err = digestOf(r.sent.path)
	return err
}

// copyDatabase copies a snapshot without the checksum at its end.
func copyDatabase(ctx context.Context, from, to string, size int64) error {
	file, err := os.Open(from)
	if err != nil {
		return err
	}
	defer file.Close()
	return snapshotfile.Write(ctx, to, func(w io.Writer) error {
		_, err := snapshotfile.Copy(ctx, w, file, size, nil)
		return err
	}, nil)
}

// forgetUsers removes usersFile, which contains password hashes. It is called once all members have the restored data.
func (r *run) forgetUsers() error {
	if err := os.Remove(filepath.Join(r.dir.Path, usersFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
