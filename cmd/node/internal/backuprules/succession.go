package backuprules

// A trial restore can have all of production's flags, and with --bump-revision even its cluster ID. What tells it from
// a real restore is that production goes on writing, once a minute even when idle. So a new cluster serves at once, but
// writes to an archive only after that has stood still for continuous.Silence. Its first base then has all that it has
// taken meanwhile. If the archive grows first, the cluster is a copy, and stays one when production is down later.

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

// vigil is the file member/backup-wait, as JSON. It exists from the first start of a restored data directory, or the
// first look of a new cluster at another's archive, until the cluster may write there. A file that makes no sense
// counts as none.
type vigil struct {
	// Restored says that chains with the member's cluster ID may be those of the cluster that it was restored from.
	Restored bool `json:"restored,omitempty"`
	// Backup is the archive of which the other fields speak, or empty before the first look.
	Backup string `json:"backup,omitempty"`
	// Heads has the number of each chain's last segment at the time Since.
	Heads map[string]uint64 `json:"heads,omitempty"`
	Since time.Time         `json:"since,omitzero"`
	// Alive is a cluster that has written since.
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

// awaitSilence fails with continuous.ErrNotOwner while another cluster may still write to the archive.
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
	// A claim or a chain with this ID is the word of an operator or of another member, unless the ID is inherited.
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

// watch brings a vigil up to date, and fails unless it is over.
func (o Ownership) watch(ctx context.Context, v vigil, names []string, c backupactor.Claimant) error {
	heads, err := o.continuousBackup().Heads(ctx, names)
	heads = slices.DeleteFunc(heads, func(chain *continuous.Chain) bool { return chain.Head == nil })
	if err != nil || len(heads) == 0 && v.Alive == "" {
		return err
	}
	grown := ""
	for _, chain := range heads {
		if chain.Cluster() == o.Cluster.String() {
			if ours, err := c.Holds(ctx, chain.Head); ours || err != nil { // another member has ended the wait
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
	if since.Before(wrote) { // its clock is ahead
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
