package replay_test

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore/storetest"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/replay/backuptest"
)

// series begins at a minute and after some puts, and then has two more puts in as many minutes as it lasts.
type series struct {
	kind                 continuous.OriginKind
	begins, after, lasts int
	sameTimeline         string
}

func TestLatest_AmongSeveralSeries(t *testing.T) {
	t.Parallel()
	const empty, restored, running = continuous.Empty, continuous.Restored, continuous.Running
	first := series{kind: empty, lasts: 10}
	for name, c := range map[string]struct {
		all  []series
		want string // the chosen chain, or the chains in the order of the refusal
	}{
		"restored": {[]series{first, {kind: restored, begins: 20}}, "c1-0002"},
		"restored, and then the clock was set back": {
			[]series{first, {kind: restored, begins: 20, lasts: -60}}, "c1-0002"},
		"restored twice": {
			[]series{first, {kind: restored, begins: 20}, {kind: restored, begins: 30}}, "c1-0003"},
		"restored after empty start": {
			[]series{first, {kind: empty, begins: 20}, {kind: restored, begins: 30}}, "c1-0003"},
		"learner replaced": {
			[]series{first, {kind: running, begins: 20, after: 5}}, "c1-0002"},
		"twins": {
			[]series{{kind: empty, after: 3, lasts: 11}, {kind: empty, lasts: 10, sameTimeline: "series1"}}, "c1-0001"},
		"twins of a restore": {
			[]series{first, {kind: restored, begins: 20}, {kind: running, begins: 20, after: 1, sameTimeline: "series2"}},
			"c1-0003"},
		"started empty": {
			[]series{first, {kind: empty, begins: 20, after: 5}}, "c1-0002 c1-0001"},
		"a learner of an empty one": {
			[]series{first, {kind: empty, begins: 20}, {kind: running, begins: 30, after: 5}}, "c1-0003 c1-0002 c1-0001"},
		"rolled back": {[]series{first, {kind: running, begins: 20}}, "c1-0002 c1-0001"},
		"rolled back, and then written to": {
			[]series{first, {kind: continuous.Diverged, begins: 20, after: 5}}, "c1-0002 c1-0001"},
		"a drill beside the cluster": {
			[]series{first, {kind: restored, begins: 5, lasts: 1}}, "c1-0001 c1-0002"},
		"a drill that outlives it": {
			[]series{first, {kind: restored, begins: 5, lasts: 20}}, "c1-0002 c1-0001"},
	} {
		t.Run(name, func(t *testing.T) {
			store := &storetest.Memory{}
			for i, s := range c.all {
				h := backuptest.New(t, store, i+1)
				h.Now = h.Now.Add(time.Duration(s.begins) * time.Minute)
				puts(h, s.after)
				h.Origin = &continuous.Origin{Kind: s.kind, At: h.RestorePoint(), SameTimeline: strings.Fields(s.sameTimeline)}
				h.Base()
				h.Now = h.Now.Add(time.Duration(s.lasts) * time.Minute)
				puts(h, 2)
				h.Segment()
			}
			a := continuous.Backup{Store: store}
			r, err := restore(t, a, replay.Target{})
			got := []string{r.Chain}
			if err != nil {
				wantError(t, err, "different histories", "the first cluster")
				if strings.Contains(err.Error(), "started empty") != (c.all[1].kind == empty) {
					t.Errorf("only a later cluster may be called started empty: %v", err)
				}
				got = nil
				for _, rest := range strings.Split(err.Error(), "--chain ")[1:] {
					got = append(got, strings.Fields(rest)[0])
				}
			}
			checkSeriesWarnings(t, name, r.warnings)
			if strings.Join(got, " ") != c.want {
				t.Errorf("got %v, want %s: %v", got, c.want, err)
			}
			if _, logErr := changedRevisions(t, a); (logErr == nil) != (err == nil) {
				t.Errorf("restore gives %v, but the log %v", err, logErr)
			}
		})
	}
}

func checkSeriesWarnings(t *testing.T, name string, warnings []error) {
	t.Helper()
	if strings.HasPrefix(name, "restored") {
		wantError(t, errors.Join(warnings...), "before that cluster was restored", "--chain c1-0001")
	}
	if strings.Contains(fmt.Sprint(warnings), "nothing proves that one cluster") != (name == "learner replaced") {
		t.Errorf("the warnings are %v", warnings)
	}
}

// A new member archives in a series of its own while the others cannot. They then go on with theirs.
func TestLatest_WithASeriesInTheGapOfAnother(t *testing.T) {
	t.Parallel()
	for learnerPuts, fits := range map[int]bool{2: true, 20: false} {
		store := &storetest.Memory{}
		h, learner := backuptest.New(t, store, 1), backuptest.New(t, store, 9)
		h.Origin = &continuous.Origin{Kind: continuous.Empty, At: h.RestorePoint()}
		h.Base()
		puts(learner, 4)
		learner.Origin = &continuous.Origin{Kind: continuous.Running, At: learner.RestorePoint()}
		learner.Base()
		puts(learner, learnerPuts)
		learner.Segment()
		puts(h, 10)
		h.Gap()
		h.Base()

		a := continuous.Backup{Store: store}
		r, err := restore(t, a, replay.Target{})
		if !fits {
			wantError(t, err, "different histories")
			continue
		}
		if err != nil || r.Chain != h.Chain {
			t.Errorf("the latest moment is in %q, want %s: %v", r.Chain, h.Chain, err)
		}
		r, err = restore(t, a, replay.Target{Revision: learner.RestorePoint().Revision})
		if err != nil || r.Chain != learner.Chain {
			t.Errorf("a revision in the gap is in %q, want %s: %v", r.Chain, learner.Chain, err)
		}
		wantError(t, errors.Join(r.warnings...), "nothing proves", "--chain "+h.Chain, "--chain "+learner.Chain)
	}
}

// A base that was uploaded while the store was exchanged lands there without its segments, and perhaps its parts.
func TestLatest_BesideABaseWithoutSegments(t *testing.T) {
	t.Parallel()
	for _, lost := range []string{"/log/", "/log/|/parts/"} {
		for _, overtaken := range []bool{true, false} {
			store := &storetest.Memory{}
			h, misdirected := backuptest.New(t, store, 1), backuptest.New(t, store, 1)
			h.Base()
			puts(misdirected, 2)
			misdirected.Gap()
			var names []string
			misdirected.Edit = func(header *continuous.Header) { names = append(names, header.Name) }
			misdirected.Base()
			for _, name := range names {
				if regexp.MustCompile(lost).MatchString(name) {
					must(t, store.Delete(t.Context(), name))
				}
			}
			if puts(h, 1); overtaken {
				puts(h, 2)
			}
			want := h.Segment().Segment.End
			r, err := restore(t, continuous.Backup{Store: store}, replay.Target{})
			if !overtaken {
				wantError(t, err, "the latest moment cannot be restored")
			} else if err != nil || r.RestorePoint.Revision != want.Revision {
				t.Errorf("without %s: got %v, want %v: %v", lost, r.RestorePoint, want, err)
			}
		}
	}
}

func TestLatest_BesideUnreadableRemains(t *testing.T) {
	t.Parallel()
	for remains, refused := range map[string]bool{"c1-0001": false, "c1-0003": true, "c2-0001": true} {
		store := &storetest.Memory{}
		h := backuptest.New(t, store, 2)
		h.Base()
		must(t, store.Create(t.Context(), continuous.SegmentName(remains, 5), nil))
		r, err := restore(t, continuous.Backup{Store: store}, replay.Target{})
		if refused {
			wantError(t, err, "different histories")
			continue
		}
		must(t, err)
		wantError(t, errors.Join(r.warnings...), "remains of an earlier chain", remains)
	}
}
