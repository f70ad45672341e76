package walmatch

import (
	"regexp"
	"strconv"

	"troupe/cmd/internal/findings"
	"troupe/proto"
)

// LogLoss says that a member's log has lost its end, although it may pass all checks. So it does not show what the
// member has acknowledged. The zero value says that nothing is known to be lost.
type LogLoss struct {
	Kind proto.FindingKind
	// Reached is an index that the log has once had, or 0 if none is known. It may have gone further.
	Reached proto.Index
}

// reachedIn finds that index in the reason of a finding. No release has stored it elsewhere.
var reachedIn = map[proto.FindingKind]*regexp.Regexp{
	proto.RolledBack:   regexp.MustCompile(`knows that it had (\d+)`),
	proto.BehindBackup: regexp.MustCompile(`the backup with index (\d+)`),
	proto.WALDamaged:   regexp.MustCompile(`had reached index (\d+)`),
}

// LogLossOf returns the largest loss that a member's own findings show of a log that ends at last. A start on the
// files clears the evidence of RolledBack, but brings no entry back. So that finding counts until the log catches up.
func LogLossOf(own findings.List, last proto.Index) (largest LogLoss) {
	for _, s := range own {
		pattern := reachedIn[s.Kind]
		if pattern == nil || s.Kind == proto.WALDamaged && s.Evidence != LostSyncedEvidence {
			continue
		}
		reached := indexIn(pattern, s.Reason)
		if (s.Evidence != "" || reached > last) && reached >= largest.Reached {
			largest = LogLoss{s.Kind, reached}
		}
	}
	return largest
}

// indexIn returns the number that a pattern finds in the reason of a finding, or 0.
func indexIn(pattern *regexp.Regexp, reason string) proto.Index {
	match := pattern.FindStringSubmatch(reason)
	if match == nil {
		return 0
	}
	index, _ := strconv.ParseUint(match[1], 10, 64) // it was printed from such a number
	return proto.Index(index)
}
