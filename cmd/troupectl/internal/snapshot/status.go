package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/troupectl/internal/cli"
)

// fileStatus is the JSON of "etcdutl snapshot status".
type fileStatus struct {
	Hash     uint32 `json:"hash"`
	Revision int64  `json:"revision"`
	Keys     int    `json:"totalKey"`
	Bytes    int64  `json:"totalSize"`
	Version  string `json:"version"`
}

func statusCommand(e *cli.Env) *cobra.Command {
	return cli.Offer(&cobra.Command{
		Use: "status FILE", Short: "Print a backup's hash, revision, keys, size and version", Args: cli.Args(1, 1),
		Long: "Checks FILE as verify does, and prints what etcdutl prints. It also accepts a file without a checksum,\n" +
			"such as the database of a stopped member.",
		RunE: func(cmd *cobra.Command, args []string) error {
			status, err := readStatus(cmd.Context(), e, args[0])
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], err)
			}
			return status.show(e)
		},
	}, cli.FormatFields)
}

func readStatus(ctx context.Context, e *cli.Env, path string) (fileStatus, error) {
	bar := cli.NewProgressBar(e.Err)
	defer bar.Clear()
	_, err := snapshotfile.Verify(ctx, path, false, bar.Phase("Verifying"))
	if errors.Is(err, snapshotfile.ErrNoChecksum) {
		_, err = snapshotfile.Verify(ctx, path, true, bar.Phase("Verifying"))
	}
	if err != nil {
		return fileStatus{}, err
	}
	d, err := readDigest(ctx, path)
	return fileStatus{d.Hash, d.lastRevision, d.Keys, d.usedBytes, d.storageVersion}, err
}

func (s fileStatus) show(e *cli.Env) error {
	row := []string{
		fmt.Sprintf("%x", s.Hash), fmt.Sprint(s.Revision), fmt.Sprint(s.Keys), humanize.Bytes(uint64(s.Bytes)), s.Version,
	}
	return cli.Show(e, s, cli.Forms{
		Text: func(w io.Writer) {
			if e.Tabular() {
				cli.Table(w, [][]string{{"HASH", "REVISION", "TOTAL KEYS", "TOTAL SIZE", "VERSION"}, row})
				return
			}
			fmt.Fprintln(w, cli.Text(strings.Join(row, ", ")))
		},
		Fields: func(f cli.Fields) {
			f.Uint("Hash", uint64(s.Hash))
			f.Int("Revision", s.Revision)
			f.Int("Keys", int64(s.Keys))
			f.Int("Size", s.Bytes)
			f.Word("Version", s.Version)
		},
	})
}
