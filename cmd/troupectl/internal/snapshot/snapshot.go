// Package snapshot implements `troupectl snapshot`.
package snapshot

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/proto/bytesize"
)

const skipHashUsage = "Do not check the SHA-256; needed for a db file from a data directory"

// Command returns the snapshot command.
func Command(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "snapshot", Short: "Save, verify and restore backups", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(saveCommand(e), verifyCommand(e), statusCommand(e), restoreCommand(e))
	return cmd
}

// report is the output of save and verify.
type report struct {
	Path     string `json:"path"`
	Endpoint string `json:"endpoint,omitempty"`
	snapshotfile.Info
	*digest // set only by verify
}

func verifyCommand(e *cli.Env) *cobra.Command {
	var skipHash bool
	cmd := &cobra.Command{
		Use: "verify FILE", Short: "Check a backup's checksum, pages and records", Args: cli.Args(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			bar := cli.NewProgressBar(e.Err)
			info, err := snapshotfile.Verify(cmd.Context(), args[0], skipHash, bar.Phase("Verifying"))
			var d digest
			if err == nil {
				d, err = readDigest(cmd.Context(), args[0])
			}
			bar.Clear()
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], withHint(err))
			}
			return cli.Print(e, report{Path: args[0], Info: info, digest: &d}, func(w io.Writer) {
				fmt.Fprintf(w, "%s is valid: %s, %d keys, hash %x\n", cli.Text(args[0]), summary(info), d.Keys, d.Hash)
			})
		},
	}
	cmd.Flags().BoolVar(&skipHash, "skip-hash-check", false, skipHashUsage)
	return cmd
}

func withHint(err error) error {
	if errors.Is(err, snapshotfile.ErrNoChecksum) {
		return fmt.Errorf("%w (for a db file from a data directory, use --skip-hash-check)", err)
	}
	return err
}

func summary(info snapshotfile.Info) string {
	text := fmt.Sprintf("revision %d, %s", info.Revision, bytesize.Format(info.Bytes))
	if info.AuthEnabled {
		text += ", authentication enabled"
	}
	if len(info.Alarms) > 0 {
		text += ", alarms: " + strings.Join(info.Alarms, " ")
	}
	if info.SHA256 == "" {
		text += ", checksum not checked"
	}
	return text
}
