// Package backuprules decides what the archive at --backup-url means for a member: whether its cluster may write to
// the archive, whether a restore has replaced its data, and whether that is behind the archive.
//
// With --initial-cluster-state=auto it also describes the archive to the other members, and restores it when all are
// empty. Package autobootstrap decides whether to restore, and on which member.
package backuprules

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/internal/shellword"
	"troupe/cmd/node/autobootstrap"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/member"
	"troupe/raftactor"
)

// Backup is a member's --backup-url.
type Backup struct {
	Config *config.Config
	Store  objectstore.Store
	Disk   raftactor.Disk
	Log    zerolog.Logger
	// Install, unless nil, replaces the replay into the data directory.
	Install Installer
}

// Installer replays a plan into the member's data directory. Just before the directory becomes the member's, it calls
// finish with the directory's present name, and gives up if that fails.
type Installer func(plan replay.Plan, o snapshotfile.RestoreOptions, finish func(dataDir string) error) error

// Find describes what the backup offers to a new cluster.
func (b *Backup) Find(ctx context.Context) (found member.BackupSearchResult) {
	flags := b.Config.InitialRestore
	a, chains, err := b.read(ctx, flags)
	if err == nil && len(chains) > 0 {
		var owner *continuous.Owner
		owner, err = a.RecordedOwner(ctx)
		found.Copy = err == nil && owner.Recorded && !b.isMemberOf(owner)
	}
	if err != nil {
		found.Failure = err.Error()
	} else if len(chains) > 0 {
		found.Command, found.Backup = restoreCommand(b.Config, chains), describe(ctx, a, chains, flags)
	}
	found.Backup.Target = flags.RestorePoint
	if flags.Chain != "" {
		found.Backup.Target += " of chain " + flags.Chain
	}
	return found
}

// describe reports how far the archive reaches, also where that end cannot be restored.
func describe(ctx context.Context, a continuous.Backup, chains []*continuous.Chain,
	flags config.InitialRestoreConfig) (b autobootstrap.Backup) {
	timeline, _ := replay.Newest(continuous.Timelines(chains))
	plan, err := choose(ctx, replay.Replayer{Backup: a}, chains, flags)
	if err != nil {
		b.Fault = daemonFlags.Replace(err.Error())
	} else {
		chain, end := plan.End()
		b.Chain, b.End = chain, end.String()
		timeline, _ = a.Select(chains, chain)
	}
	for _, c := range timeline {
		if c.Head != nil {
			b.Cluster, b.Index = c.Cluster(), max(b.Index, c.Head.Segment.Last)
		}
	}
	if b.Fault == "" {
		b.Cluster = timeline[0].Cluster()
	}
	return b
}

func (b *Backup) read(ctx context.Context, flags config.InitialRestoreConfig) (
	continuous.Backup, []*continuous.Chain, error) {
	a := b.continuousBackup()
	target, _ := config.RestoreTarget(flags) // the latest moment, if the flag is not set
	chains, err := replay.ChainsFor(ctx, a, target)
	if err != nil {
		return a, nil, fmt.Errorf("read the backup at %s: %w", b.Store, err)
	}
	return a, chains, nil
}

func restoreCommand(c *config.Config, chains []*continuous.Chain) string {
	words := []string{"troupectl backup restore"}
	add := func(flag, value string) {
		if value != "" {
			words = append(words, flag, shellword.Quote(value))
		}
	}
	add("--url", c.Archive.URL)
	add("--credentials-file", c.Archive.CredentialsFile)
	if c.Archive.EncryptTo != "" || c.InitialRestore.IdentityFile != "" {
		add("--identity-file", cmp.Or(c.InitialRestore.IdentityFile, "SECRET-KEY-FILE"))
	}
	add("--chain", c.InitialRestore.Chain)
	add("--users", string(c.InitialRestore.Users))
	target, _ := config.RestoreTarget(c.InitialRestore) // the latest moment, if the flag is not set
	if target.Revision != 0 {
		add("--to-revision", fmt.Sprint(target.Revision))
	} else if !target.Time.IsZero() {
		add("--to-time", target.Time.Format(time.RFC3339Nano))
	}
	// Each restored cluster adds a chain, so the token is new for each restore and yet the same in each log line.
	names := sha256.New()
	for _, chain := range chains {
		fmt.Fprintln(names, chain.Name)
	}
	urls := config.URLStrings(c.AdvertisePeerURLs)
	add("--name", c.Name)
	add("--data-dir", config.DataDir(c))
	add("--wal-dir", c.WALDir)
	add("--initial-cluster", c.Name+"="+strings.Join(urls, ","+c.Name+"="))
	add("--initial-advertise-peer-urls", strings.Join(urls, ","))
	add("--initial-cluster-token", fmt.Sprintf("%s-restored-%x", c.InitialClusterToken, names.Sum(nil)[:4]))
	add("--bump-revision", strconv.Itoa(replay.BumpStep))
	return strings.Join(words, " ") + " --mark-compacted # on one member only: the others join it"
}
