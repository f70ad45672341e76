package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

// The failover scenario: what a client of the two followers sees when the leader fails. Each sample uses a new cluster
// of three with default settings, because a member limits how often it takes the fast path.
const (
	failoverName = "failover"
	// frozenTarget bounds the p90 of the longest call after a freeze.
	frozenTarget = 1300 // ms
	// clustersAtOnce clusters run side by side, and their leaders fail failureSpacing apart. The spacing is not a
	// multiple of the heartbeat interval, so the failures fall on all parts of it.
	clustersAtOnce = 10
	failureSpacing = 410 * time.Millisecond

	frozenKey, shortPauseKey = "frozen", "paused for 0.7 s"
)

// failure is one way to lose a leader.
type failure struct {
	title string
	// signal is sent to the leader, and SIGCONT follows after pause, unless that is 0. Without a signal it is cut off.
	signal  syscall.Signal
	pause   time.Duration
	samples int
	// mixed lists the members of a mixed cluster, the leader first. etcd's figures then repeat the first failure.
	mixed []harness.Kind
}

var failures = []failure{
	{title: "killed", signal: syscall.SIGKILL, samples: 10},
	{title: frozenKey, signal: syscall.SIGSTOP, samples: 20},
	{title: "cut off", samples: 10},
	{title: "paused for 2.5 s", signal: syscall.SIGSTOP, pause: 2500 * time.Millisecond, samples: 10},
	{title: shortPauseKey, signal: syscall.SIGSTOP, pause: 700 * time.Millisecond, samples: 10},
	{title: "killed, and is the only etcd", signal: syscall.SIGKILL, samples: 10,
		mixed: []harness.Kind{harness.Etcd, harness.Troupe, harness.Troupe}},
	{title: "killed, and one follower is etcd", signal: syscall.SIGKILL, samples: 10,
		mixed: []harness.Kind{harness.Troupe, harness.Troupe, harness.Etcd}},
}

var failoverColumns = []report.Figure{
	{Key: "failed", Title: "failed calls", Digits: 1}, {Key: "p50", Title: "longest call p50, ms"},
	{Key: "p90", Title: "longest call p90, ms"}, {Key: "leases", Title: "lost leases", Digits: 1},
	{Key: "elections", Title: "elections", Digits: 1},
}

func (f failure) key(column string) string { return f.title + "/" + column }

// FailoverScenario measures failed calls, the longest call and lost leases when the leader fails.
func FailoverScenario() runner.Scenario {
	s := runner.Scenario{Name: failoverName, Title: "a client of the followers while the leader fails",
		Play: playFailover, Table: failoverTable, Limit: 10 * time.Minute}
	for _, f := range failures {
		for _, c := range failoverColumns {
			s.Figures = append(s.Figures, report.Figure{Key: f.key(c.Key)})
		}
	}
	return s
}

func failoverTable(p runner.Plan, troupe, reference report.Values, brief bool) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s Each cell is troupe / %s.\n\n| the leader is |", report.Conditions(p.Rounds), p.Reference)
	for _, c := range failoverColumns {
		fmt.Fprintf(&b, " %s |", c.Title)
	}
	fmt.Fprintf(&b, "\n|%s\n", strings.Repeat("---|", 1+len(failoverColumns)))
	for _, f := range failures {
		fmt.Fprintf(&b, "| %s |", f.title)
		for _, c := range failoverColumns {
			fmt.Fprintf(&b, " %s |", c.Pair(f.key(c.Key), troupe, reference))
		}
		b.WriteString("\n")
	}
	if !brief && troupe != nil {
		fmt.Fprintf(&b, "\nAfter a freeze, a p90 of at most %d ms: %s. No election after a short pause: %s.\n",
			frozenTarget, report.MetWord(troupe[frozenKey+"/p90"] <= frozenTarget),
			report.MetWord(troupe[shortPauseKey+"/elections"] == 0))
	}
	return b.String()
}

func playFailover(t *runner.Trial) error {
	t.Server.Close() // only its kind and directory are needed
	measured := map[string][]failoverSample{}
	for _, f := range failures {
		var all []failoverSample
		kinds := slices.Clone(f.mixed)
		for i := range kinds {
			if kinds[i] == harness.Troupe {
				kinds[i] = t.Server.Kind // which may be the baseline
			}
		}
		if kinds == nil {
			kinds = slices.Repeat([]harness.Kind{t.Server.Kind}, 3)
		} else if t.Server.Kind == harness.Etcd {
			all = measured[failures[0].title]
		}
		for want := t.Count(f.samples, 1); len(all) < want; {
			more, err := failLeaders(t, kinds, f, min(clustersAtOnce, want-len(all)))
			if err != nil {
				return fmt.Errorf("%s: %w", f.title, err)
			}
			all = append(all, more...)
		}
		measured[f.title] = all
		summarize(t, f, all)
	}
	return nil
}

// summarize sets the quantiles of the samples' longest calls, and the means of their counts.
func summarize(t *runner.Trial, f failure, samples []failoverSample) {
	var longest meter.Latencies
	var failed, leases, elections float64
	for _, s := range samples {
		longest = append(longest, s.longest.Round(time.Millisecond))
		failed += float64(s.failed)
		leases += float64(s.lostLeases)
		elections += float64(s.elections)
	}
	slices.Sort(longest)
	t.Note("%s: longest calls %v", f.title, longest)
	n := float64(len(samples))
	t.Set(f.key("failed"), failed/n)
	t.Set(f.key("p50"), longest.Quantile(0.5))
	t.Set(f.key("p90"), longest.Quantile(0.9))
	t.Set(f.key("leases"), leases/n)
	t.Set(f.key("elections"), elections/n)
}

// failoverSite is one cluster. Its members reach each other through the relay if the leader is to be cut off.
type failoverSite struct {
	cluster runner.Cluster
	relay   *peerRelay
}

func (s *failoverSite) start(ctx context.Context, dir string, kinds []harness.Kind, f failure) (err error) {
	peerURL := func(m *harness.Server) string { return m.PeerURL }
	if f.signal == 0 {
		if s.relay, err = newPeerRelay(len(kinds)); err != nil {
			return err
		}
		peerURL = s.relay.urlOf
	}
	if s.cluster, err = runner.StartClusterAt(harness.Options{Dir: dir}, peerURL, kinds...); err != nil {
		return err
	}
	_, err = s.cluster.LeadFromFirst(ctx)
	return err
}

// fail lets the first member fail, which has that ID.
func (s *failoverSite) fail(f failure, id uint64) {
	leader := s.cluster[0]
	if f.signal == 0 {
		s.relay.cutOff(leader, id)
		return
	}
	leader.Signal(f.signal)
	if f.pause > 0 {
		time.Sleep(f.pause)
		leader.Signal(syscall.SIGCONT)
	}
}

func (s *failoverSite) close() {
	s.cluster.Close()
	if s.relay != nil {
		s.relay.close()
	}
}

// failLeaders takes one sample from each of n new clusters. No cluster starts or is removed during a measurement.
func failLeaders(t *runner.Trial, kinds []harness.Kind, f failure, n int) ([]failoverSample, error) {
	dir, err := os.MkdirTemp(filepath.Dir(t.Server.Dir), failoverName)
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	sites, samples, errs := make([]failoverSite, n), make([]failoverSample, n), make([]error, n)
	var group sync.WaitGroup
	for i := range sites {
		defer sites[i].close()
		group.Go(func() { errs[i] = sites[i].start(t.Ctx, filepath.Join(dir, fmt.Sprint(i)), kinds, f) })
	}
	group.Wait()
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	for i := range sites {
		time.Sleep(failureSpacing)
		group.Go(func() { samples[i], errs[i] = observeFailure(t.Ctx, &sites[i], f) })
	}
	group.Wait()
	return samples, errors.Join(errs...)
}
