//go:build long

package damage

import (
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"troupe/integration/harness"
)

var (
	firstSeed     = flag.Uint64("damage.seed", 1, "seed of the first fault; the others count up from it")
	clusterFaults = flag.Uint64("damage.faults", 6, "number of faults on one member of three")
	soleFaults    = flag.Uint64("damage.sole", 6, "number of faults on a sole member")
	keepDir       = flag.String("damage.keep", "", "absolute `directory` for the files and logs of failed rounds")
)

// faultsPerSiteMax bounds a cluster's life. Short campaigns use less, so that three clusters share the waiting.
const faultsPerSiteMax = 10

func TestMain(m *testing.M) { harness.Main(m) }

func TestDamage_OneMemberOfThree(t *testing.T) { runCampaign(t, 3, *clusterFaults) }

func TestDamage_SoleMember(t *testing.T) { runCampaign(t, 1, *soleFaults) }

func runCampaign(t *testing.T, size int, faults uint64) {
	t.Parallel()
	harness.TroupeCtlPath(t) // builds it before any member runs
	results := newTally()
	t.Cleanup(func() { t.Logf("outcomes:\n%s", results) })
	end := *firstSeed + faults
	length := min((faults+2)/3, faultsPerSiteMax)
	for first := *firstSeed; first < end; first += length {
		s := &series{size: size, next: first, end: min(first+length, end), results: results}
		t.Run(fmt.Sprintf("seeds=%d-%d", first, s.end-1), func(t *testing.T) {
			t.Parallel()
			for seed := first; seed < s.end; seed = max(seed+1, s.next) {
				t.Run(fmt.Sprint("from=", seed), func(t *testing.T) { s.runSite(t, seed) })
			}
		})
	}
}

// series is the faults with the seeds from next to before end.
type series struct {
	size      int
	next, end uint64
	results   *tally
}

// runSite plays rounds on a new cluster, until a refusal or a failure makes it useless.
func (s *series) runSite(t *testing.T, first uint64) {
	place := newSite(t, s.size, first)
	place.start()
	s.next = first
	for s.next < s.end && !t.Failed() && !place.hasRefused() {
		s.runRound(place)
	}
}

func (s *series) runRound(place *site) {
	seed := s.next
	s.next++
	r := place.newRound(seed)
	var result outcome
	defer func() { s.record(r, seed, result) }() // also after Fatal
	result = r.play()
	if s.next == s.end {
		r.stopLoad()
		r.awaitBackup()
	}
}

func (s *series) record(r *round, seed uint64, result outcome) {
	var outcomes []outcome
	began := time.Now()
	decision := r.calls.Check()
	checked := fmt.Sprintf("checked in %v: %v", time.Since(began).Round(time.Millisecond), decision)
	if err := decision.Err(); err != nil {
		r.t.Error(err)
	}
	for _, v := range decision.Violations {
		outcomes = append(outcomes, outcome(strings.ToUpper("broken: "+string(v.Guarantee))))
	}
	for f, err := range r.found() {
		r.t.Errorf("%s at %s: %v", f.outcome, f.member, err)
		outcomes = append(outcomes, f.outcome)
		if f.member != r.victim {
			outcomes = append(outcomes, spread)
		}
	}
	if r.t.Failed() {
		result = otherFailure
	}
	if outcomes == nil {
		outcomes = []outcome{result}
	}
	slices.Sort(outcomes)
	outcomes = slices.Compact(outcomes)
	s.results.add(r.fault, outcomes...)
	r.t.Logf("seed %d, %s of %d: %s: %s; %s", seed, r.victim.Name, s.size, r.fault, outcomes, checked)
	if r.t.Failed() && *keepDir != "" {
		r.keepEvidence(filepath.Join(*keepDir, fmt.Sprintf("members-%d-seed-%d", s.size, seed)))
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
