package backupactor

import (
	"fmt"
	"strings"

	"troupe/cmd/internal/backup/continuous"
)

// chainRef names a chain that holds this member's history. The data directory lists them, oldest first, because after a
// gap nothing else tells them from those of another cluster with the same ID.
type chainRef struct{ chain, series string }

func refOf(h *continuous.Header) chainRef { return chainRef{h.Chain(), h.Series} }

// parseChainList skips lines that it does not understand. Without its line, a chain is only kept longer.
func parseChainList(text []byte) (joined []chainRef) {
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) == 2 {
			joined = append(joined, chainRef{fields[0], fields[1]})
		}
	}
	return joined
}

func formatChainList(joined []chainRef) (text []byte) {
	for _, l := range joined {
		text = fmt.Appendln(text, l.chain, l.series)
	}
	return text
}

// SeriesOf returns the series that a member has been part of, from the text of its ChainList.
func SeriesOf(text []byte) (series []string) {
	for _, joined := range parseChainList(text) {
		series = append(series, joined.series)
	}
	return series
}
