package dev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"troupe/cmd/internal/backup/snapshotfile"
)

// restoreBump is added to the revision by a restore, so that clients of the old cluster never see the revision go back.
const restoreBump = 1_000_000_000

// restore creates the data directories of all members from the backup. If one fails, it removes those already created.
func (c Config) restore(ctx context.Context, out io.Writer) error {
	if err := snapshotfile.RequireEmpty(c.DataDir); err != nil {
		return err
	}
	source := c.Restore
	// A separate token gives the restored cluster other IDs, so a member that starts without the restored data cannot
	// join.
	o := snapshotfile.RestoreOptions{InitialCluster: c.initialCluster(), Token: "troupe-dev-restored",
		BumpRevision: restoreBump, NoAuth: c.NoAuth}
	if info, err := os.Stat(source); err == nil && info.IsDir() {
		source = filepath.Join(source, "member", "snap", "db")
		o.SkipHashCheck = true
		o.WALEntries = snapshotfile.WALAll
	}
	var done []snapshotfile.Restored
	for i := range c.Members {
		o.Name = memberName(i)
		o.DataDir = filepath.Join(c.DataDir, o.Name)
		o.PeerURLs = c.peerURL(i)
		restored, err := snapshotfile.Restore(ctx, source, o, nil)
		if err != nil {
			for _, r := range done {
				err = errors.Join(err, os.RemoveAll(r.DataDir))
			}
			return err
		}
		done = append(done, restored)
	}
	fmt.Fprintf(out, "Restored revision %d from %s; the cluster continues at revision %d\n",
		done[0].Snapshot.Revision, c.Restore, done[0].Revision)
	switch {
	case !done[0].Snapshot.AuthEnabled:
	case c.NoAuth:
		fmt.Fprintln(out, "Authentication is off in this copy, and in snapshots of it. Any local user can read it.")
	default:
		fmt.Fprintf(out, "Authentication is on, and without TLS only passwords log in. To read the keys without one, "+
			"delete %s, and restore again with --no-auth.\n", c.DataDir)
	}
	return nil
}
