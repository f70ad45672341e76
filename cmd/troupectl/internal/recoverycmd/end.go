package recoverycmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/walmatch"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/copies"
	"troupe/proto"
)

// EndReader finds the latest point to which a cluster's continuous backup can be restored. It returns nil if the user
// has not named a backup.
type EndReader func(context.Context, proto.ClusterID) (*copies.Backup, error)

// AddRankingFlags adds the flags that locate a continuous backup to a command that ranks the members' data directories
// by how much each would lose if the cluster continued from it. The command uses the returned EndReader to rank the
// backup together with the data directories.
func AddRankingFlags(e *cli.Env, cmd *cobra.Command) EndReader {
	var src source
	src.addFlags(cmd)
	cmd.Flag("url").Usage = "Rank the continuous backup at this --backup-url too; implies --rank"
	return func(ctx context.Context, cluster proto.ClusterID) (*copies.Backup, error) {
		if !cmd.Flags().Changed("url") {
			return nil, nil
		}
		if src.url == "" {
			return nil, errors.New("--url is empty: pass the members' --backup-url")
		}
		b, err := src.end(ctx, e, cluster)
		if err != nil {
			return nil, fmt.Errorf("the backup cannot be ranked: %w\n  without --url, the directories are ranked alone", err)
		}
		var words []string
		for _, name := range []string{"url", "credentials-file", "identity-file", "chain"} {
			if f := cmd.Flag(name); f.Changed {
				words = append(words, cli.FlagWords(f)...)
			}
		}
		b.Flags = strings.Join(words, " ")
		return b, nil
	}
}

// BackupEnd does the work of an EndReader for a command that has no backup flags. credentialsFile and identityFile may
// be "".
func BackupEnd(ctx context.Context, e *cli.Env, url, credentialsFile, identityFile string, cluster proto.ClusterID,
) (*copies.Backup, error) {
	src := source{url: url, credentialsFile: credentialsFile, identityFiles: []string{identityFile}}
	return src.end(ctx, e, cluster)
}

// end describes the data that a restore of the latest restore point would produce. It fails if that restore point
// belongs to another cluster. cluster is 0 if corruption has made the ID unreadable, which skips that check.
func (s *source) end(ctx context.Context, e *cli.Env, cluster proto.ClusterID) (*copies.Backup, error) {
	opened, err := s.openFor(ctx, e, replay.Target{})
	if err != nil {
		return nil, err
	}
	plan, err := opened.Choose(ctx, opened.chains, replay.Target{})
	if err != nil {
		return nil, err
	}
	name, last := plan.End()
	if writer := continuous.ClusterOf(name); cluster != 0 && writer != cluster.String() {
		return nil, fmt.Errorf("its latest moment is of cluster %s, but the directories are of cluster %v", writer, cluster)
	}
	return &copies.Backup{Revision: last.Revision, End: opened.lastEntry(name, last)}, nil
}

// lastEntry returns the position of the last log entry in the named chain, whose latest restore point is last. The term
// is 0 if no segment reaches that restore point.
func (s *session) lastEntry(name string, last continuous.RestorePoint) walmatch.Position {
	chain := s.chains[slices.IndexFunc(s.chains, func(c *continuous.Chain) bool { return c.Name == name })]
	if head := chain.Head; head != nil && head.Segment.Last >= last.Index {
		return walmatch.Position{Index: head.Segment.Last, Term: head.Segment.LastTerm}
	}
	return walmatch.Position{Index: last.Index}
}
