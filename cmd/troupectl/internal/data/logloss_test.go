package data

import (
	"strings"
	"testing"

	"troupe/cmd/internal/walmatch"
	"troupe/proto"
)

const leaderKnows = "its log ends at index 13, but leader 3 knows that it had 1013. Check"

func TestCompare_ALogThatHasLostItsEndIsNotSeen(t *testing.T) {
	for name, c := range map[string]struct {
		finding proto.Finding
		// counts says whether the finding puts the log in doubt, and atLeast how many entries it shows to be lost.
		counts  bool
		atLeast uint64
	}{
		"rolled back":        {proto.Finding{Kind: proto.RolledBack, Reason: leaderKnows, Evidence: "2"}, true, 1000},
		"and started since":  {proto.Finding{Kind: proto.RolledBack, Reason: leaderKnows}, true, 1000},
		"and caught up":      {proto.Finding{Kind: proto.RolledBack, Reason: "knows that it had 13."}, false, 0},
		"without an index":   {proto.Finding{Kind: proto.RolledBack, Evidence: "2"}, true, 0},
		"a harmless finding": {proto.Finding{Kind: proto.SegmentDamaged, Reason: leaderKnows}, false, 0},
		"behind its backup": {proto.Finding{Kind: proto.BehindBackup, Evidence: "{}",
			Reason: "Its data ends with raft index 13, and the backup with index 20, revision 18"}, true, 7},
		"lost synced records": {proto.Finding{Kind: proto.WALDamaged, Evidence: walmatch.LostSyncedEvidence,
			Reason: "the WAL ends at index 13, but .synced.tmp says that it had reached index 15."}, true, 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := behind.write(t, 2)
			store(t, dir, c.finding)
			r, err := rank(t, []string{behind.write(t, 1), dir})
			must(t, err)
			var out strings.Builder
			r.print(&out)
			first := r.Choices[0]
			if c.finding.Kind == proto.BehindBackup {
				if !strings.HasPrefix(first.Commands[0], "troupectl backup restore") {
					t.Errorf("the backup is not the first choice:\n%s", &out)
				}
				first = r.Choices[1]
			}
			if first.Lossless() == c.counts || first.LosesAtLeast != c.atLeast ||
				strings.Contains(first.Commands[0], "--bump-revision") != c.counts ||
				strings.Contains(out.String(), "is lost") == c.counts ||
				strings.Contains(out.String(), "Do not start "+dir) != c.counts {
				t.Errorf("want a doubt: %v, and %d entries lost, got %+v:\n%s", c.counts, c.atLeast, first, &out)
			}
			saved, err := salvage(t.Context(), dir, salvageOptions{outputDir: t.TempDir()})
			must(t, err)
			if strings.Contains(strings.Join(saved.Unverified, "\n"), "has lost entries") != c.counts {
				t.Errorf("the salvage doubts %q", saved.Unverified)
			}
		})
	}
}

func TestCompare_AMajorityMakesUpForALostEndOnlyIfItHasThoseEntries(t *testing.T) {
	for puts, lossless := range map[int]bool{30: true, 29: false} {
		dir := behind.write(t, 2)
		store(t, dir, proto.Finding{Kind: proto.RolledBack, Reason: "knows that it had 33.", Evidence: "2"})
		r, err := rank(t, []string{behind.write(t, 1), dir, stopped{terms: entriesOf(2, puts), commit: puts}.write(t, 3)})
		must(t, err)
		if r.Choices[0].Lossless() != lossless || (r.Doubt == "") != lossless {
			t.Errorf("%d puts: %+v", puts, r)
		}
	}
}
