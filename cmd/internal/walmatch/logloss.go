package walmatch

import (
	"regexp"
	"strconv"

	"troupe/cmd/internal/findings"
	"troupe/proto"
)

// LogLoss records that a member's log has lost entries at its end, although the log may pass all checks. The member may
// therefore have acknowledged entries that are not in the log. The zero value means that no loss is known.
type LogLoss struct {
	Kind proto.FindingKind
	// Reached is an index that the log once contained, or 0 if none is known. The log may have been even longer.
	Reached proto.Index
}

// reachedIn has, for each kind of finding, the pattern that extracts LogLoss.Reached from the finding's Reason. No
// release stores that index anywhere else.
var reachedIn = map[proto.FindingKind]*regexp.Regexp{
	proto.RolledBack:   regexp.MustCompile(`knows that it had (\d+)`),
	proto.BehindBackup: regexp.MustCompile(`the backup with index (\d+)`),
	proto.WALDamaged:   regexp.MustCompile(`had reached index (\d+)`),
}

// LogLossOf returns the largest loss of log entries that a member's findings, its stored records of faults, show. Only
// the kinds of finding in reachedIn can show such a loss. last is the index at which the member's log ends.
//
// A finding counts while its field Evidence is set, and also while the log ends before the index that it once reached.
// The second condition is needed because starting a member on the files clears the Evidence of a RolledBack finding,
// but does not bring the lost entries back.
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
	index, _ := strconv.ParseUint(match[1], 10, 64) // cannot fail, because the digits were printed from a uint64
	return proto.Index(index)
}
