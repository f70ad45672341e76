// Package recoverycmd implements the commands that save keys and bring them back: `troupectl export`, `import` and
// `revert`, and `troupectl backup`, which reads continuous backups.
package recoverycmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/spf13/cobra"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/troupectl/internal/cli"
)

// Command returns the backup command.
func Command(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "backup", Short: "Inspect a continuous backup, and restore any moment of it", Args: cobra.NoArgs,
		Long: "Reads what members write to --backup-url. Only import and base need a running cluster.\n" +
			"For snapshot files, use `troupectl snapshot`.",
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(listCommand(e), verifyCommand(e), restoreCommand(e), logCommand(e), exportCommand(e),
		importCommand(e), baseCommand(e), transferCommand(e), keygenCommand(e))
	return cmd
}

// source holds the flags that locate a continuous backup.
type source struct {
	url, credentialsFile, chain string
	identityFiles               []string
}

func (s *source) addStoreFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&s.url, "url", "",
		"The members' --backup-url: a directory or s3://BUCKET/PREFIX (or TROUPECTL_BACKUP_URL)")
	f.StringVar(&s.credentialsFile, "credentials-file", "",
		"Credentials for S3 (or TROUPECTL_BACKUP_CREDENTIALS_FILE); the default is the AWS_* variables")
	cmd.ValidArgsFunction = cobra.NoFileCompletions
}

func (s *source) addFlags(cmd *cobra.Command) {
	s.addStoreFlags(cmd)
	f := cmd.Flags()
	f.StringArrayVar(&s.identityFiles, "identity-file", nil,
		"File with an encrypted backup's age secret keys; repeat it for several (or TROUPECTL_BACKUP_IDENTITY_FILE)")
	f.StringVar(&s.chain, "chain", "", "Use only the chain with this name")
	cli.CompleteFlag(cmd, "chain")
}

// session is a continuous backup that has been opened for reading.
type session struct {
	replay.Replayer
	chains []*continuous.Chain
	bar    cli.ProgressBar
	// all holds every chain of the backup, including the chains that --chain excludes.
	all []*continuous.Chain
}

func (s *source) backup() (a continuous.Backup, _ error) {
	if err := s.checkLocation(); err != nil {
		return a, err
	}
	store, err := objectstore.Open(s.location(), s.credentials())
	if err != nil {
		return a, err
	}
	a.Store = store
	files := s.identityFiles
	if len(files) == 0 {
		files = []string{os.Getenv(identityVariable)}
	}
	for _, file := range files {
		if file == "" { // for example, from an unset variable in a script
			continue
		}
		if strings.HasPrefix(strings.ToUpper(file), "AGE-SECRET-KEY-") {
			return a, errors.New("--identity-file takes the name of a file, not the key")
		}
		identities, err := continuous.ReadIdentities(file)
		if err != nil {
			return a, err
		}
		a.Identities = append(a.Identities, identities...)
	}
	return a, nil
}

// open opens the backup, and lists all of its chains in full.
func (s *source) open(ctx context.Context, e *cli.Env) (*session, error) {
	return s.openWith(e, func(a continuous.Backup) ([]*continuous.Chain, error) { return a.Chains(ctx) })
}

// openFor opens the backup, and lists only as much of it as is needed to restore the target t.
func (s *source) openFor(ctx context.Context, e *cli.Env, t replay.Target) (*session, error) {
	return s.openWith(e, func(a continuous.Backup) ([]*continuous.Chain, error) { return replay.ChainsFor(ctx, a, t) })
}

// listingStep is how many objects are listed between two updates of the progress bar.
const listingStep = 1000

func (s *source) openWith(e *cli.Env, list func(continuous.Backup) ([]*continuous.Chain, error)) (*session, error) {
	a, err := s.backup()
	if err != nil {
		return nil, err
	}
	bar := cli.NewProgressBar(e.Err)
	var listed atomic.Int64
	chains, err := list(continuous.Backup{Store: objectstore.Observed{Store: a.Store, Progress: func(context.Context) {
		if n := listed.Add(1); n%listingStep == 0 {
			bar.Show(fmt.Sprintf("Listing   %d objects", n))
		}
	}}})
	bar.Clear()
	if err != nil {
		return nil, err
	}
	if len(chains) == 0 {
		return nil, fmt.Errorf("there is no continuous backup at %s; --url must be the members' --backup-url", a.Store)
	}
	all := slices.Clone(chains)
	if chains, err = a.Select(chains, s.chain); err != nil {
		return nil, err
	}
	warn := func(err error) {
		bar.Clear()
		fmt.Fprintln(e.Err, "Warning:", cli.Lines(err.Error()))
	}
	return &session{replay.Replayer{Backup: a, Phase: bar.Phase, Warn: warn}, chains, bar, all}, nil
}

// scratch is the value of --temp-dir: the directory in which a temporary database is created.
type scratch string

func (s *scratch) addFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar((*string)(s), "temp-dir", "",
		"Directory with room for a copy of the database, which is not encrypted (default $TMPDIR or /tmp)")
	cobra.CheckErr(cmd.MarkFlagDirname("temp-dir"))
}

// use calls f with a path for a temporary database, and removes the database afterwards. If f returns errOutputClosed,
// because the reader of a pipe has exited, use treats that as success.
func (s scratch) use(ctx context.Context, f func(database string) error) error {
	dir, err := os.MkdirTemp(string(s), "troupectl-backup-")
	if err != nil {
		return fmt.Errorf("%w; choose another --temp-dir", err)
	}
	defer removeOnSignal(dir)()
	// Remove the directory as soon as ctx ends, because f may be blocked in a write to a pager and not return.
	defer context.AfterFunc(ctx, func() { _ = os.RemoveAll(dir) })()
	if err = f(filepath.Join(dir, "db")); errors.Is(err, errOutputClosed) {
		err = nil
	}
	return errors.Join(err, os.RemoveAll(dir))
}

var errOutputClosed = errors.New("the output was closed")

// written converts an EPIPE from a write to the output into errOutputClosed. Callers can then tell a closed output from
// other write errors, and from a broken connection to the object store.
func written(err error) error {
	if errors.Is(err, syscall.EPIPE) {
		return errOutputClosed
	}
	return err
}
