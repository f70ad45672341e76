package applycmd

import (
	"context"
	"crypto/rand"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/troupectl/internal/planner"
)

// testBackup checks that the system user troupe can write to the backup's directory on each host, and that all hosts
// share that directory. It returns the problems by host address. If claim is set and the directory is empty, it first
// makes the user troupe its owner.
//
// A mount point whose share is not mounted would pass any check on a single host. So each host writes a file, and then
// reads the files of the other hosts. These files are readable only by their owner, like the backup's files. The test
// therefore also fails if the user's ID differs between the hosts.
func (r *run) testBackup(ctx context.Context, all []planner.Host, claim bool) map[string]string {
	byDir := map[string][]planner.Host{}
	for _, h := range all {
		if dir := backupDir(h.Want.Settings); dir != "" && h.Access == planner.Locked && (h.Version != "" || h.Data) {
			byDir[dir] = append(byDir[dir], h)
		}
	}
	faults := map[string]string{}
	for dir, sharing := range byDir {
		if claim {
			inParallel(sharing, func(_ int, h planner.Host) { r.hosts[h.Address].claimBackup(ctx, dir) })
		}
		for i, fault := range r.exchangeFiles(ctx, dir, sharing) {
			if fault != "" {
				faults[sharing[i].Address] = fault
			}
		}
	}
	return faults
}

// claimBackup makes the user troupe the owner of the backup's directory, if that is empty. It ignores errors, because a
// failing backup must not keep a member from starting. testBackup reports the problem instead.
func (h *host) claimBackup(ctx context.Context, dir string) { _ = h.do(ctx, "backup_claim", dir) }

// exchangeFiles makes each host write a file into dir, and read the files of the others. It returns a problem, or "",
// for each host. The files get random names, so that a read cannot be served from a host's cache of the share.
func (r *run) exchangeFiles(ctx context.Context, dir string, sharing []planner.Host) []string {
	const remedy = "Mount the same share there on all hosts, and let the user troupe own it, with the same user ID " +
		"everywhere"
	prefix := rand.Text() + "-"
	faults := make([]string, len(sharing))
	inParallel(sharing, func(i int, h planner.Host) {
		if _, err := r.hosts[h.Address].call(ctx, []byte(prefix+h.Name()), "backup_write", dir); err != nil {
			faults[i] = fmt.Sprintf("the user troupe cannot write the backup's directory %s on %v. %s", dir, err, remedy)
		}
	})
	var written []string
	for i, h := range sharing {
		if faults[i] == "" {
			written = append(written, prefix+h.Name())
		}
	}
	inParallel(sharing, func(i int, h planner.Host) {
		if faults[i] != "" {
			return
		}
		out, err := r.hosts[h.Address].call(ctx, []byte(strings.Join(written, "\n")), "backup_read", dir)
		if unread := strings.Fields(strings.ReplaceAll(out, prefix, "")); err != nil {
			faults[i] = fmt.Sprintf("the backup's directory %s cannot be read on %v. %s", dir, err, remedy)
		} else if len(unread) > 0 {
			faults[i] = fmt.Sprintf("the backup's directory %s is not shared: the user troupe on %s cannot read what %s "+
				"wrote there. %s", dir, h.Address, strings.Join(unread, ", "), remedy)
		}
	})
	inParallel(sharing, func(_ int, h planner.Host) {
		_ = r.hosts[h.Address].do(context.WithoutCancel(ctx), "backup_clean", dir) // the next test removes any leftovers
	})
	return faults
}

// listBucket reports whether the backup's bucket contains any object. It reads the bucket from this machine, with the
// credentials in the cluster directory.
func (r *run) listBucket(ctx context.Context) (used bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	store, err := objectstore.Open(r.dir.BackupURL(), r.dir.BackupCredentials())
	if err == nil {
		err = store.List(ctx, objectstore.Range{}, func(objectstore.Item) { used = true })
	}
	return used, err
}

// inspectBucket checks that the backup's bucket is empty before a bootstrap. It returns a message if the bucket is not
// empty or cannot be read, and "" otherwise. If the cluster directory, which `troupectl init` has created, has no
// credentials, because the hosts use their cloud roles, it skips the check. The members also check the bucket before
// they bootstrap a cluster.
func (r *run) inspectBucket(ctx context.Context) string {
	if r.dir.BackupCredentials() == "" {
		return ""
	}
	switch used, err := r.listBucket(ctx); {
	case err != nil:
		return fmt.Sprintf("the backup cannot be read from this machine: %v. Correct backup-url in %s, or the keys in %s",
			err, r.dir.SettingsFile(), r.dir.BackupCredentials())
	case used:
		return "the backup's bucket is not empty, so a cluster may have run before. Add --restore FILE to bring it back, " +
			"or choose another backup-url in " + r.dir.SettingsFile()
	}
	return ""
}

// refusedKeys matches the S3 errors which mean that the access keys themselves are wrong. Any other error may affect
// only this machine, which need not be allowed to reach the bucket.
var refusedKeys = regexp.MustCompile(`InvalidAccessKeyId|SignatureDoesNotMatch|ExpiredToken|InvalidToken`)

// checkBucketKeys tests the bucket's access keys if a member that has data is about to get new keys or a new
// backup-url. It returns a message if the bucket rejects the keys, and "" otherwise. The test runs once per run of
// apply. Without it, an idle member would notice wrong keys only long after apply has ended.
func (r *run) checkBucketKeys(ctx context.Context, all []planner.Host) string {
	isNew := func(h planner.Host) bool {
		otherKeys := h.Files[planner.BucketKeys].Digest != h.Want.Files[planner.BucketKeys].Digest
		return h.Data && h.Want.Name != "" && (otherKeys || h.Config.Settings.Text("backup-url") != r.dir.BackupURL())
	}
	if !r.keysTried && r.dir.BackupCredentials() != "" && slices.ContainsFunc(all, isNew) {
		r.keysTried = true
		if _, err := r.listBucket(ctx); err != nil && refusedKeys.MatchString(err.Error()) {
			r.wrongKeys = fmt.Sprintf("the backup's bucket refuses the keys in %s, so the members keep theirs: %v. Correct "+
				"that file", r.dir.BackupCredentials(), err)
		}
	}
	return r.wrongKeys
}
