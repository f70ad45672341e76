package archiveactor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"troupe/cmd/internal/backup/snapshotfile"
)

// link names a chain that holds this member's history. The data directory lists them, oldest first, because after a gap
// nothing else tells them from those of another cluster with the same ID.
type link struct{ chain, series string }

// readLinks skips lines that it does not understand. Without its line, a chain is only kept longer.
func readLinks(path string) (links []link, err error) {
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) == 2 {
			links = append(links, link{fields[0], fields[1]})
		}
	}
	return links, nil
}

func writeLinks(ctx context.Context, path string, links []link) error {
	return snapshotfile.Write(ctx, path, func(w io.Writer) error {
		for _, l := range links {
			if _, err := fmt.Fprintln(w, l.chain, l.series); err != nil {
				return err
			}
		}
		return nil
	}, nil)
}
