package archiveactor

import (
	"fmt"
	"strings"

	"troupe/cmd/internal/backup/archive"
)

// link names a chain that holds this member's history. The data directory lists them, oldest first, because after a gap
// nothing else tells them from those of another cluster with the same ID.
type link struct{ chain, series string }

func linkOf(h *archive.Header) link { return link{h.Chain(), h.Series} }

// parseLinks skips lines that it does not understand. Without its line, a chain is only kept longer.
func parseLinks(text []byte) (links []link) {
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) == 2 {
			links = append(links, link{fields[0], fields[1]})
		}
	}
	return links
}

func formatLinks(links []link) (text []byte) {
	for _, l := range links {
		text = fmt.Appendln(text, l.chain, l.series)
	}
	return text
}
