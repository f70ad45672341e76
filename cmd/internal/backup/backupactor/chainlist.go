package backupactor

import (
	"fmt"
	"strings"

	"troupe/cmd/internal/backup/continuous"
)

// chainRef identifies a chain (an unbroken sequence of backed-up log segments) that this member has joined. It has the
// chain's name and its series ID, a random ID that a chain inherits from its predecessor. The data directory lists
// these chains, oldest first. The list is needed once the WAL no longer reaches back to an old chain. Nothing else then
// distinguishes that chain from a chain of another cluster with the same cluster ID.
type chainRef struct{ chain, series string }

func refOf(h *continuous.Header) chainRef { return chainRef{h.Chain(), h.Series} }

// parseChainList parses the text of Config.ChainList, and skips malformed lines. Skipping is safe: the member does not
// prune a chain that is missing from the list, so that chain is only kept longer.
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

// SeriesOf returns the series ID of each chain that a member has joined, given the text of its Config.ChainList.
func SeriesOf(text []byte) (series []string) {
	for _, joined := range parseChainList(text) {
		series = append(series, joined.series)
	}
	return series
}
