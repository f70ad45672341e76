package recoverycmd

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/troupectl/internal/cli"
)

func keygenCommand(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "keygen FILE", Short: "Create a key for an encrypted backup", Args: cli.Args(1, 1),
		Long: "Writes a new age secret key to FILE, and prints its public key for the members' --backup-encrypt-to.\n" +
			"Keep FILE away from the members and the backup. Nothing can be restored without it.",
		RunE: func(_ *cobra.Command, args []string) error {
			if args[0] == "-" {
				return errors.New("name a file for the secret key")
			}
			public, secret, err := continuous.NewKey()
			if err != nil {
				return err
			}
			if err := writeSecret(args[0], secret); err != nil {
				return err
			}
			return cli.Print(e, map[string]string{"path": args[0], "public_key": public}, func(w io.Writer) {
				fmt.Fprintln(w, public)
			})
		},
	}
}

func writeSecret(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s exists, and may be the only key to a backup: choose another name", path)
	} else if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
