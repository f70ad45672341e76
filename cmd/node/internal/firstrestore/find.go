// Package firstrestore restores a cluster whose members are all empty from the archive at --backup-url.
//
// One member is restored, as a cluster of one, and the others join it. So the members need not agree on a moment.
// The caller decides that all members are empty, and which of them restores.
package firstrestore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"time"

	"troupe/cmd/internal/backup/archive"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/shellword"
	"troupe/cmd/node/internal/config"
)

// Find reports whether --backup-url holds an archive, and returns the command that restores this member from it. After
// an error that is unknown.
func Find(ctx context.Context, c *config.Config) (command string, found bool, err error) {
	if c.Archive.URL == "" {
		return "", false, nil
	}
	_, chains, err := readArchive(ctx, c)
	if err != nil || len(chains) == 0 {
		return "", false, err
	}
	return restoreCommand(c, chains), true, nil
}

func readArchive(ctx context.Context, c *config.Config) (archive.Archive, []*archive.Chain, error) {
	store, err := config.OpenArchive(c)
	if err != nil {
		return archive.Archive{}, nil, err
	}
	a := archive.Archive{Store: store}
	chains, err := a.Chains(ctx)
	if err != nil {
		return a, nil, fmt.Errorf("read the backup at %s: %w", store, err)
	}
	return a, chains, nil
}

func restoreCommand(c *config.Config, chains []*archive.Chain) string {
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
	o := alone(c, fmt.Sprintf("%x", names.Sum(nil)[:4]))
	add("--name", o.Name)
	add("--data-dir", config.DataDir(c))
	add("--wal-dir", c.WALDir)
	add("--initial-cluster", o.InitialCluster)
	add("--initial-advertise-peer-urls", o.PeerURLs)
	add("--initial-cluster-token", o.Token)
	add("--bump-revision", strconv.Itoa(replay.BumpStep))
	return strings.Join(words, " ") + " --mark-compacted # on one member only: the others join it"
}
