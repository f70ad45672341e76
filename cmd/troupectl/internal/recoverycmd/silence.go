package recoverycmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"troupe/cmd/internal/backup/continuous"
)

// checkOwnerIsSilent returns an error if any cluster that has written to the backup, other than the new owner next, may
// still be running. `troupectl backup transfer` gives the backup to next, which ends the other cluster's backup and may
// stop its members. So without this check, a transfer command pasted from the log of a restore drill could stop
// production.
func checkOwnerIsSilent(ctx context.Context, a continuous.Backup, next string) error {
	names, err := a.ChainNames(ctx)
	if err != nil {
		return err
	}
	heads, err := a.Heads(ctx, names)
	if err != nil {
		return err
	}
	owner, err := a.Owner(ctx, names)
	if err != nil {
		return err
	}
	checked := map[string]bool{next: true}
	for _, c := range heads {
		cluster := c.Cluster()
		if checked[cluster] {
			continue
		}
		checked[cluster] = true
		own := slices.DeleteFunc(slices.Clone(heads), func(c *continuous.Chain) bool { return c.Cluster() != cluster })
		former := slices.Contains(owner.Dismissed, cluster) || owner.Successor(cluster, heads) != nil
		doubt, err := whyAlive(ctx, a, own, former)
		if err != nil {
			return err
		}
		if doubt != "" {
			return fmt.Errorf("cluster %s %s. A transfer ends its backup, and stops its members if they use auto. If it "+
				"is to stay, make no transfer; a drill needs none. If it is gone or is to go, add --force", cluster, doubt)
		}
	}
	return nil
}

// whyAlive returns the reason why a cluster may still be running, or "" if it has written nothing to the backup for
// long enough. chains are that cluster's series of base backups and log segments. former is true for a cluster that has
// already lost ownership of the backup. Such a cluster counts as running only if it has written recently, and not
// merely because information is missing.
func whyAlive(ctx context.Context, a continuous.Backup, chains []*continuous.Chain, former bool) (string, error) {
	const unknown = ", so it is not known whether it still runs"
	last := continuous.LastWritten(chains)
	if last == nil || chains[len(chains)-1].Head == nil {
		if former {
			return "", nil
		}
		return "has no readable last segment" + unknown, nil
	}
	age := time.Since(last.Head.Segment.End.Time)
	if age < -continuous.ClockTolerance {
		return fmt.Sprintf("has a clock that is at least %v ahead of this one%s", -age.Round(time.Second), unknown), nil
	}
	wrote := fmt.Sprintf("wrote to this backup %v ago", max(age, 0).Round(time.Second))
	flush, err := a.FlushInterval(ctx, last)
	silence := continuous.Silence(flush)
	switch {
	case err != nil:
		return "", err
	case flush == 0 && !former:
		return wrote + ", and its segments do not show how often it writes" + unknown, nil
	case age < silence:
		return fmt.Sprintf("%s, so it may still run: it counts as stopped after %v", wrote, silence.Round(time.Second)), nil
	}
	return "", nil
}
