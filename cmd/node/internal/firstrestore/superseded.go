package firstrestore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"troupe/cmd/internal/backup/archive"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/gateway/formation"
	"troupe/proto"
)

// A volume that was missing during a restore can come back, and nothing on it shows what has happened since. Only the
// archive does. So a member reads the archive before it takes part in raft, and again before it writes there:
//
//   - If the archive has chains of its cluster, no restored cluster may have begun after their end. That is the rule by
//     which "latest" is chosen. A copy that was restored while this cluster went on writing does not count.
//   - If it has none yet, it must still end where it did when the cluster was founded. Otherwise the old volumes have
//     come back and served in between, and this cluster lacks their writes.

// SupersededError says that the archive holds a later history than the member's data.
type SupersededError string

func (e SupersededError) Error() string {
	return string(e) + ". Either may have writes that the other lacks. To go on with the other cluster, start this " +
		"member on its volume from that time, or move this data directory aside. To keep this data, as when the other " +
		"was only a drill, make sure that no member of the other cluster serves, and give this one's members a new " +
		"--backup-url"
}

// memo is the file member/backup-check. It counts only for the backup that it names.
type memo struct {
	Backup string `json:"backup"`
	// Source is what the cluster was founded from, until the archive is seen to have a chain of the cluster.
	Source *formation.Backup `json:"source,omitempty"`
	// Superseded is the result of the last check. It stands while the archive cannot be read, or looks empty.
	Superseded SupersededError `json:"superseded,omitempty"`
}

func memoPath(dataDir string) string { return filepath.Join(dataDir, "member", "backup-check") }

// readMemo takes a file that cannot be read for none, so that it cannot keep a member down.
func (b *Backup) readMemo() (m memo) {
	text, _ := datafiles.ReadSmall(b.Disk, memoPath(config.DataDir(b.Config)))
	if json.Unmarshal(text, &m) != nil || m.Backup != b.Store.String() {
		return memo{}
	}
	return m
}

func (b *Backup) writeMemo(dataDir string, m memo) error {
	m.Backup = b.Store.String()
	text, _ := json.Marshal(m) // strings and numbers always encode
	return datafiles.WriteSmall(b.Disk, memoPath(dataDir), text)
}

// KeepSource records what a new cluster begins from, unless the operator has chosen that.
func (b *Backup) KeepSource(dataDir string, source formation.Backup) error {
	if source.Chosen() {
		return b.writeMemo(dataDir, memo{})
	}
	return b.writeMemo(dataDir, memo{Source: &source})
}

// LastVerdict returns the SupersededError of the last Check that has read the archive, or nil.
func (b *Backup) LastVerdict() error {
	if verdict := b.readMemo().Superseded; verdict != "" {
		return verdict
	}
	return nil
}

// Check returns a SupersededError if the archive holds a later history than that of a cluster. Any other error means
// that this is not known. names are those of the archive's chains.
func (b *Backup) Check(ctx context.Context, cluster proto.ClusterID, names []string) (err error) {
	if len(names) == 0 {
		return b.LastVerdict()
	}
	before := b.readMemo()
	now := memo{Backup: before.Backup}
	isOwn := func(chain string) bool { return strings.HasPrefix(chain, cluster.String()+"-") }
	switch {
	case !slices.ContainsFunc(names, func(chain string) bool { return !isOwn(chain) }):
	case slices.ContainsFunc(names, isOwn):
		now.Superseded, err = b.laterRestore(ctx, names, isOwn)
	case before.Source != nil:
		now.Source = before.Source
		now.Superseded, err = b.grownSince(ctx, before.Source, isOwn)
	default: // deleting this cluster's chains does not make its data current
		now = before
	}
	if err != nil {
		return err
	}
	if now != before {
		if err := b.writeMemo(config.DataDir(b.Config), now); err != nil {
			b.Log.Warn().Err(err).Msg("could not record what the backup says of this member's data")
		}
	}
	if now.Superseded != "" {
		return now.Superseded
	}
	return nil
}

// laterRestore reads only the last segment of each chain, because it delays every start.
func (b *Backup) laterRestore(ctx context.Context, names []string, isOwn func(string) bool) (SupersededError, error) {
	var own, others archive.History
	for _, name := range names {
		head, err := archive.Archive{Store: b.Store}.Head(ctx, name)
		switch {
		case archive.Unusable(err) && isOwn(name):
			return "", nil // its end is not known, and waiting does not help
		case archive.Unusable(err) || err == nil && head == nil:
		case err != nil:
			return "", err
		case isOwn(name):
			own = append(own, &archive.Chain{Name: name, Series: head.Series, Head: head})
		default:
			others = append(others, &archive.Chain{Name: name, Series: head.Series, Head: head})
		}
	}
	if len(own) == 0 {
		return "", nil
	}
	own = archive.Histories(own)[0] // an earlier cluster may have had the same ID
	for _, h := range archive.Histories(others) {
		// Revisions show that this cluster is the later restore, even if a clock was wrong.
		later := own.Origin().Kind == archive.Restored && own.Origin().At.Revision > h.End().Revision
		if h.Supersedes(own) && !later {
			began := h.Origin().At
			return SupersededError(fmt.Sprintf("a restore has replaced it. In the backup at %s, its cluster %s ends with %v, "+
				"and the restored cluster %s begins with %v", b.Store, own[0].Cluster(), own.End(), h[0].Cluster(), began)), nil
		}
	}
	return "", nil
}

func (b *Backup) grownSince(ctx context.Context, source *formation.Backup, isOwn func(string) bool) (
	SupersededError, error) {
	a, chains, err := b.read(ctx)
	if err != nil || len(chains) == 0 ||
		slices.ContainsFunc(chains, func(c *archive.Chain) bool { return isOwn(c.Name) }) {
		return "", err
	}
	now := describe(ctx, a, chains, config.InitialRestoreConfig{})
	if now.Cluster != "" && now.Cluster == source.Cluster && now.Index <= source.Index {
		return "", nil
	}
	return SupersededError(fmt.Sprintf("the backup at %s holds entries of another cluster that were not there when this "+
		"one was founded; `troupectl backup list` shows them", b.Store)), nil
}

// IsSuperseded reports whether an error of Check is a verdict.
func IsSuperseded(err error) bool {
	_, is := errors.AsType[SupersededError](err)
	return is
}
