package member

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"troupe/cmd/node/autobootstrap"
)

// errOutdated aborts a restore whose preconditions have stopped being true. The member then searches again.
var errOutdated = errors.New("the restore was given up")

// searchTask runs one task of the search for a cluster. It runs as a job, outside of the actor.
func searchTask(ctx context.Context, cfg *Config, r run) ended {
	f, end, timeout := r.autoBootstrap, ended{task: r.task}, cfg.queryTimeout()
	switch r.task {
	case query:
		end.replies = f.AskAll(ctx, r.urls, r.question, timeout)
	case enroll:
		end.replies = f.AskAll(ctx, r.urls, r.question, timeout+cfg.admitTimeout())
	case findBackup:
		end.backup = f.findBackup(ctx)
	case accept:
		if f.KeepSource != nil {
			end.err = f.KeepSource(*r.found.Source)
		}
		if end.err == nil {
			end.err = f.KeepID(r.question.From.ID)
		}
	case restore:
		end.err = f.RestoreCluster(ctx, r.found.Plan, *r.found.Source, func() error { return confirmRestore(ctx, cfg, r) })
	}
	end.filled = f.Damaged == nil && f.HasData()
	return end
}

// confirmRestore checks the backup and the peers once more, just before a restore fills the data directory. Replaying a
// backup takes long enough for other members' volumes to be mounted meanwhile. The data on those volumes is newer than
// the backup, so this member should then join their cluster instead of restoring.
func confirmRestore(ctx context.Context, cfg *Config, r run) error {
	f, self, source := r.autoBootstrap, &r.question.From, r.found.Source
	if !source.Chosen() {
		found := f.findBackup(ctx)
		now := found.Backup
		if now.Fault != "" {
			return fmt.Errorf("%w, because of the backup: %s", errOutdated, now.Fault)
		} else if now != *source && !found.Copy {
			return fmt.Errorf("%w, because some cluster still writes to the backup; to copy a running cluster, use "+
				"`troupectl backup restore --url URL`, and give the copy a --backup-url of its own", errOutdated)
		}
	}
	replies := f.AskAll(ctx, self.ListedURLs(), r.question, cfg.queryTimeout())
	// A member that has restarted keeps its ID, but its response lacks Accepts, the backup that it has agreed to restore.
	// The member may have served from another volume in the meantime, so its earlier agreement does not count.
	withdrawn := slices.ContainsFunc(replies, func(reply autobootstrap.Reply) bool {
		a := reply.Response
		return a != nil && slices.Contains(r.found.IDs, a.ID) && (a.Accepts == nil || *a.Accepts != *source)
	})
	if withdrawn || !slices.Equal(autobootstrap.Assess(self, replies).IDs, r.found.IDs) {
		return fmt.Errorf("%w, because a member has restarted, is silent, or has found data", errOutdated)
	}
	return nil
}
