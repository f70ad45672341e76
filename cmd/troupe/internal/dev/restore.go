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

// restoreBump keeps the revision from going back for clients that outlive the old cluster.
const restoreBump = 1_000_000_000

// restore creates the data directories of all members from the backup, or of none.
func (c Config) restore(ctx context.Context, out io.Writer) error {
	if err := snapshotfile.RequireEmpty(c.DataDir); err != nil {
		return err
	}
	var done []snapshotfile.Restored
	for i := range c.Members {
		restored, err := snapshotfile.Restore(ctx, c.Restore, snapshotfile.RestoreOptions{
			Name: memberName(i), DataDir: filepath.Join(c.DataDir, memberName(i)), PeerURLs: c.peerURL(i),
			// A token of its own keeps out a member that starts without the restored data.
			InitialCluster: c.initialCluster(), Token: "troupe-dev-restored", BumpRevision: restoreBump,
		}, nil)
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
	return nil
}
