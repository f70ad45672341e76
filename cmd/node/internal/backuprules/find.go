// Package backuprules compares a member with the continuous backup at its --backup-url. It decides whether the member's
// cluster may write to the backup, whether a restore has replaced the member's data, and whether that data is behind
// the backup. A backup consists of chains, and each chain is one unbroken series of base backups and log segments.
//
// With --initial-cluster-state=auto, the package also describes the backup to the other members, and restores it when
// no member has data. Package autobootstrap decides whether to restore, and on which member.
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

// Backup gives a member access to the continuous backup at its --backup-url.
type Backup struct {
	Config *config.Config
	Store  objectstore.Store
	Disk   raftactor.Disk
	Log    zerolog.Logger
	// Install, unless nil, replaces the step of Restore that replays the backup into the data directory. Simulations set
	// it.
	Install Installer
}

// Installer restores the backup that plan describes into the member's data directory. It builds the files in a staging
// directory. Just before it moves them into place, it calls finish with the path of the staging directory. If finish
// fails, the Installer gives up.
type Installer func(plan replay.Plan, o snapshotfile.RestoreOptions, finish func(dataDir string) error) error

// Find reads the continuous backup, and describes the data from which a new cluster could be restored.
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

// describe returns the cluster and the raft index at which the continuous backup ends. It returns them even if the
// backup cannot be restored up to that end, and then also sets Fault.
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
	target, _ := config.RestoreTarget(flags) // the latest restore point, if --initial-restore is not set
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
	target, _ := config.RestoreTarget(c.InitialRestore) // the latest restore point, if --initial-restore is not set
	if target.Revision != 0 {
		add("--to-revision", fmt.Sprint(target.Revision))
	} else if !target.Time.IsZero() {
		add("--to-time", target.Time.Format(time.RFC3339Nano))
	}
	// The new cluster token contains a hash of the names of the backup's chains, its unbroken series of base backups and
	// log segments. Each restored cluster adds a chain, so the token differs for each restore. Unlike a random token, it
	// stays the same each time that this command is logged.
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
