package backuprules

// This file decides when a new cluster may take over a continuous backup that another cluster has written.
//
// A trial restore must not take over the backup of the production cluster. But a trial restore can have all of
// production's flags, and with --bump-revision even production's cluster ID. The only difference from a real restore is
// that production keeps writing to the backup, which it does once a minute even when idle.
//
// So a new cluster serves clients at once, but writes to the backup only after the backup has been unchanged for
// continuous.Silence. The cluster's first base backup then contains all the writes that it has accepted during the
// wait. If the backup grows during the wait, the new cluster counts as a copy and does not write there, even if
// production goes down later.

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"troupe/cmd/internal/backup/backupactor"
	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/proto"
	"troupe/proto/backuphealth"
)

// vigil is the content of the JSON file member/backup-wait. It holds the state of a new cluster's wait for the previous
// owner of the continuous backup to stop writing.
//
// The file is created at the first start of a restored data directory, or when a new cluster first reads a backup of
// another cluster. It is removed once the cluster may write to the backup. A file with invalid content is treated like
// a missing file.
type vigil struct {
	// Restored is true if the data directory was restored. Chains with this member's cluster ID may then belong to the
	// original cluster, because a restore can repeat the ID.
	Restored bool `json:"restored,omitempty"`
	// Backup names the continuous backup that the following fields describe. It is empty until the member has first read
	// the backup.
	Backup string `json:"backup,omitempty"`
	// Heads maps the name of each chain to the number that its last segment had at the time Since.
	Heads map[string]uint64 `json:"heads,omitempty"`
	Since time.Time         `json:"since,omitzero"`
	// Alive is the ID of a cluster that has written to the backup after the time Since, or "".
	Alive string `json:"alive,omitempty"`
}

func vigilPath(c *config.Config) string {
	return filepath.Join(config.DataDir(c), "member", "backup-wait")
}

func (b *Backup) readVigil() (v vigil, _ error) {
	text, err := datafiles.ReadSmall(b.Disk, vigilPath(b.Config))
	if proto.IsIOFailure(err) {
		return vigil{}, err
	}
	if json.Unmarshal(text, &v) != nil {
		return vigil{}, nil //nolint:nilerr // it must not end the backup
	}
	if v.Backup != b.Store.String() {
		return vigil{Restored: v.Restored}, nil
	}
	return v, nil
}

func (b *Backup) writeVigil(v vigil) error {
	text, _ := json.Marshal(v) // strings, numbers and a present time always encode
	return datafiles.WriteSmall(b.Disk, vigilPath(b.Config), text)
}

// awaitSilence fails with continuous.ErrNotOwner while another cluster may still be writing to the backup. It does not
// block.
func (o Ownership) awaitSilence(ctx context.Context, owner *continuous.Owner, names []string, c backupactor.Claimant,
) error {
	v, err := o.readVigil()
	if err != nil {
		return err
	}
	cluster := o.Cluster.String()
	known := names
	if v.Backup != "" {
		known = slices.Collect(maps.Keys(v.Heads))
	}
	// The backup may already list this cluster's ID as allowed to write (a claim), or hold data under that ID (a chain).
	// An operator or another member has then settled the ownership, and there is no need to wait for the previous owner to
	// stop writing. That does not hold if the ID was inherited through a restore, because the claim or the chain may then
	// be the original cluster's.
	inherited := v.Restored && continuous.HasChainOf(known, cluster) && !slices.Contains(owner.Dismissed, v.Alive)
	if len(names) > 0 && (inherited || owner.ClaimOf(cluster) == nil && !continuous.HasChainOf(names, cluster)) {
		if err := o.watch(ctx, v, names, c); err != nil {
			return err
		}
	} else if !v.Restored && v.Backup == "" {
		return nil
	}
	return o.Disk.RemoveAll(vigilPath(o.Config))
}

// watch advances a new cluster's wait for the previous owner of the continuous backup to stop writing. It checks
// whether the backup has grown since v, the stored state of that wait, and stores any change to v. It returns nil if
// the wait is over, so that this cluster may write to the backup.
func (o Ownership) watch(ctx context.Context, v vigil, names []string, c backupactor.Claimant) error {
	heads, err := o.continuousBackup().Heads(ctx, names)
	heads = slices.DeleteFunc(heads, func(chain *continuous.Chain) bool { return chain.Head == nil })
	if err != nil || len(heads) == 0 && v.Alive == "" {
		return err
	}
	grown := ""
	for _, chain := range heads {
		if chain.Cluster() == o.Cluster.String() {
			// If this cluster has written the chain's last segment, another of its members has already finished the wait.
			if ours, err := c.Holds(ctx, chain.Head); ours || err != nil {
				return err
			}
		}
		if chain.Head.Segment.Number > v.Heads[chain.Name] {
			grown = chain.Cluster()
		}
	}
	switch {
	case v.Backup == "":
		v = vigil{Restored: v.Restored, Backup: o.Store.String(), Heads: continuous.LastSegments(heads), Since: c.Now}
		err = o.writeVigil(v)
	case v.Alive == "" && grown != "":
		v.Alive = grown
		err = o.writeVigil(v)
	}
	if err != nil {
		return err
	}
	if v.Alive != "" {
		return o.copyRefusal(v.Alive)
	}
	return o.checkSilence(ctx, continuous.LastWritten(heads), v.Since, c.Now)
}

func (o Ownership) checkSilence(ctx context.Context, last *continuous.Chain, since, now time.Time) error {
	flush, err := o.continuousBackup().FlushInterval(ctx, last)
	if err != nil {
		return err
	}
	wrote := last.Head.Segment.End.Time
	if since.Before(wrote) { // the writer's clock is ahead of this member's
		wrote = since
	}
	end := wrote.Add(o.Silence(flush))
	if !now.Before(end) {
		return nil
	}
	return fmt.Errorf("%w, %s, which may still run. %s %s, and has all its data", continuous.ErrNotOwner, last.Cluster(),
		backuphealth.PauseReason, end.UTC().Format(time.RFC3339))
}

func (o Ownership) copyRefusal(alive string) error {
	remedy := "run `" + o.transferCommand(o.Cluster.String()) + "`"
	if alive == o.Cluster.String() {
		remedy = "delete " + vigilPath(o.Config) + " on each member"
	}
	return fmt.Errorf("%w, %s, which has written there since this one started, so this one is not backed up. If it is a "+
		"copy, give it its own --backup-url, or none. If it takes the place of the other, make sure that that no longer "+
		"serves, and %s", continuous.ErrNotOwner, alive, remedy)
}
