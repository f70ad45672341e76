package growth

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
)

const (
	// ThresholdsName selects ThresholdScenario.
	ThresholdsName = "thresholds"
	// ThresholdsTitle describes it in the list.
	ThresholdsTitle = "both sides of the constants at which troupe changes its method"
)

// threshold is a constant at which troupe changes its method, with a load whose n lies on either side of it.
type threshold struct {
	constant, load string
	sides          [2]int
	prepare, work  step
}

func (h threshold) figure(side int) string { return fmt.Sprint(h.constant, "/", h.sides[side]) }

var thresholds = []threshold{
	{"packedVersionsMax", "keys with n versions are written and listed", [2]int{16, 17}, nil, listVersions},
	{"bulkVersionsMax", "keys with n versions are deleted", [2]int{4, 8}, fillVersions, deleteVersions},
	{"countWalkMax", "ranges of n keys are counted", [2]int{120, 140}, fillKeys, countRange},
	{"countLogBytesMax", "a paged list from before n new keys", [2]int{15_000, 25_000}, fillAndGoOn, listThePast},
	{"changesPairwiseMax", "transactions of n puts", [2]int{16, 17}, nil, putInTransactions},
	{"answerReferenceBytes", "values of n bytes are put, read and watched", [2]int{1900, 2100}, nil, passValues},
	{"spliceBytesMin", "values of n bytes are put, read and watched", [2]int{3900, 4200}, nil, passValues},
	{"cacheBytesDefault", "n MB are listed", [2]int{110, 150}, fillMegabytes, listMegabytes},
	{"hashAtOnceBytes", "n MB are compacted ten times", [2]int{28, 36}, fillMegabytes, compactOften},
	{"freelistFileBytesMin", "a member with n MB starts", [2]int{12, 20}, fillMegabytes, restart},
	{"eventKeysFirstTurn", "50 watches of n quiet keys resume", [2]int{1000, 1100}, fillFewRanges, resumeFewRanges},
	{"groupsDefault", "n watched ranges get events", [2]int{32, 1000}, nil, notifyOften},
	{"lagBytesMin", "streams pause while n MB are written", [2]int{3, 6}, nil, readLate},
	{"cacheBytesMax", "one watch after another reads n MB of history", [2]int{7, 10}, fillMegabytes, rereadHistory},
	{"wheelSlots", "1,000 leases of n seconds expire", [2]int{4, 7}, nil, outliveLeases},
	{"revokedKeysMax", "leases with n keys expire", [2]int{2000, 2100}, nil, expireLeases},
	{"jwtCacheBytesMax", "n MB of tokens are used in turn", [2]int{7, 10}, enableAuth, useTokens},
}

// ThresholdScenario measures both sides of the thresholds that rows names, or of all.
func ThresholdScenario(rows string) (runner.Scenario, error) {
	chosen, err := chooseThresholds(runner.CommaList(rows))
	s := runner.Scenario{
		Name: ThresholdsName, Title: ThresholdsTitle,
		Args: jwtArgs, Play: chosen.play, Table: chosen.table, Limit: 3 * runner.TrialLimit,
	}
	for _, h := range chosen {
		s.Figures = append(s.Figures, report.Figure{Key: h.figure(0)}, report.Figure{Key: h.figure(1)})
	}
	return s, err
}

type thresholdList []threshold

func chooseThresholds(names []string) (chosen thresholdList, err error) {
	if len(names) == 0 {
		return thresholds, nil
	}
	var known []string
	for _, h := range thresholds {
		known = append(known, h.constant)
	}
	for _, name := range names {
		i := slices.Index(known, name)
		if i < 0 {
			return nil, fmt.Errorf("no row %q; there are %s", name, strings.Join(known, ", "))
		}
		chosen = append(chosen, thresholds[i])
	}
	return chosen, nil
}

func (l thresholdList) play(t *runner.Trial) error {
	for _, h := range l {
		for side, n := range h.sides {
			if err := startEmpty(t); err != nil {
				return err
			}
			if err := measure(t, h.figure(side), n, h.prepare, h.work); err != nil {
				return fmt.Errorf("%s: %w", h.figure(side), err)
			}
			t.Note("%s: %.2f s", h.figure(side), t.Values[h.figure(side)])
		}
	}
	return nil
}

func startEmpty(t *runner.Trial) error {
	if err := runner.StopServer(t, syscall.SIGKILL); err != nil {
		return err
	}
	if err := os.RemoveAll(t.Server.Dir); err != nil {
		return err
	}
	return t.Server.Run()
}

func (l thresholdList) table(p runner.Plan, troupe, reference report.Values, _ bool) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s CPU seconds of troupe / %s.\n\n", report.Conditions(p.Rounds), p.Reference)
	b.WriteString("| constant | load | n | below | above |\n|---|---|---|---|---|\n")
	for _, h := range l {
		fmt.Fprintf(&b, "| `%s` | %s | %d and %d |", h.constant, h.load, h.sides[0], h.sides[1])
		for side := range h.sides {
			fmt.Fprintf(&b, " %s |", report.Figure{Digits: 2}.Pair(h.figure(side), troupe, reference))
		}
		b.WriteString("\n")
	}
	return b.String()
}
