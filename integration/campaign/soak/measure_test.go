//go:build long

package soak

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"troupe/integration/campaign/storm"
	"troupe/integration/harness"
)

// process is a program that must not leak.
type process struct {
	name     string
	server   *harness.Server
	isMember bool
	// backups and profiles are a member's directories.
	backups, profiles string
	// samples has one element for each round.
	samples []sample
}

type sample struct {
	values map[quantity]int
	// names says what some of the values have counted.
	names map[quantity][]string
}

func (s sample) count(q quantity, names []string) {
	s.values[q] = len(names)
	s.names[q] = names
}

// parse sets a value to the number that follows the label in a text, divided by the unit.
func (s sample) parse(q quantity, text, label string, unit int) error {
	_, rest, _ := strings.Cut(text, label)
	var number int
	if _, err := fmt.Sscan(rest, &number); err != nil {
		return fmt.Errorf("no number after %q: %w", label, err)
	}
	s.values[q] = number / unit
	return nil
}

func (p *process) measure(t *testing.T) {
	if !p.server.Running() {
		t.Fatalf("%s has ended", p.name)
	}
	s := sample{values: map[quantity]int{}, names: map[quantity][]string{}}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.server.Pid()))
	must(t, err)
	must(t, s.parse(anonymousMiB, string(status), "RssAnon:", 1<<10))
	open, err := storm.ReadDescriptors(p.server.Pid())
	must(t, err)
	s.count(descriptors, open)
	if p.isMember {
		await(t, "measure "+p.name, func(ctx context.Context) error {
			return errors.Join(p.measureHeap(ctx, s), p.measureGauges(ctx, s), p.countFiles(s))
		})
	}
	p.samples = append(p.samples, s)
}

// checkStuckGoroutines fails for a goroutine that waits for a channel or a lock which nothing else can reach.
func (p *process) checkStuckGoroutines(t *testing.T) {
	var text string
	await(t, "profile "+p.name, func(ctx context.Context) (err error) {
		text, err = storm.Fetch(ctx, p.server, "/debug/pprof/goroutineleak?debug=1")
		return err
	})
	if !strings.HasPrefix(text, "goroutineleak profile: total 0\n") {
		t.Errorf("%s has goroutines that can never go on:\n%s", p.name, text)
	}
}

// measureHeap collects twice, because what is in a sync.Pool survives one collection.
func (p *process) measureHeap(ctx context.Context, s sample) error {
	if _, err := storm.Fetch(ctx, p.server, "/debug/pprof/heap?gc=1"); err != nil {
		return err
	}
	text, err := storm.Fetch(ctx, p.server, "/debug/pprof/heap?gc=1&debug=1")
	if err != nil {
		return err
	}
	return errors.Join(s.parse(heapKiB, text, "# HeapAlloc =", 1<<10), s.parse(heapObjects, text, "# HeapObjects =", 1),
		p.save(ctx, "/debug/pprof/heap"), p.save(ctx, "/debug/pprof/goroutine"))
}

func (p *process) measureGauges(ctx context.Context, s sample) error {
	look, err := storm.LookAt(ctx, p.server)
	if err != nil {
		return err
	}
	s.count(actors, look.Actors)
	s.values[goroutines] = look.Goroutines
	s.values[metricSeries] = look.Series
	s.values[databaseMiB] = int(look.Gauges["etcd_mvcc_db_total_size_in_bytes"]) >> 20
	s.values[inUseKiB] = int(look.Gauges["etcd_mvcc_db_total_size_in_use_in_bytes"]) >> 10
	return p.save(ctx, "/metrics")
}

func (p *process) countFiles(s sample) error {
	for q, pattern := range map[quantity]string{
		walFiles:      filepath.Join(p.server.Dir, "member/wal/[0-9]*"),
		snapshotFiles: filepath.Join(p.server.Dir, "member/snap/*.snap*"),
		backupFiles:   filepath.Join(p.backups, "*"),
	} {
		paths, err := filepath.Glob(pattern)
		if err != nil {
			return err
		}
		s.count(q, paths)
	}
	return nil
}

// save keeps a page of the current round, under the last element of its path.
func (p *process) save(ctx context.Context, path string) error {
	page, err := storm.Fetch(ctx, p.server, path)
	if err != nil {
		return err
	}
	return os.WriteFile(p.saved(len(p.samples), filepath.Base(path)), []byte(page), 0o600)
}

func (p *process) saved(round int, kind string) string {
	return filepath.Join(p.profiles, fmt.Sprintf("%s-%03d.%s", p.name, round, kind))
}

// values returns a quantity's value in each round, or nil if this process does not show it.
func (p *process) values(q quantity) (values []int) {
	for _, s := range p.samples {
		if value, measured := s.values[q]; measured {
			values = append(values, value)
		}
	}
	return values
}

func (p *process) leaks() error {
	var errs []error
	for _, q := range quantities {
		if values := p.values(q); values != nil {
			errs = append(errs, q.check(values))
		}
	}
	return errors.Join(errs...)
}

func (p *process) series() string {
	text := p.name + ", by round:"
	for _, q := range quantities {
		if values := p.values(q); values != nil {
			text += fmt.Sprintf("\n%-14s %v", q.name, values)
		}
	}
	return text
}

func (p *process) latest() string {
	var parts []string
	for _, q := range quantities {
		parts = append(parts, fmt.Sprint(p.samples[len(p.samples)-1].values[q], " ", q.name))
	}
	return p.name + " has " + strings.Join(parts, ", ")
}

// explain compares the first round that counts with the last.
func (p *process) explain() string {
	early, late := len(p.samples)/4, len(p.samples)-1
	var text strings.Builder
	for q, names := range p.samples[late].names {
		if q.check(p.values(q)) != nil {
			fmt.Fprintf(&text, "%s in round %d: %v\nin round %d: %v\n", q.name, early, p.samples[early].names[q], late, names)
		}
	}
	if !p.isMember {
		return text.String()
	}
	for _, view := range []struct{ kind, flag string }{
		{"heap", "-inuse_space"}, {"heap", "-inuse_objects"}, {"goroutine", "-cum"},
	} {
		cmd := exec.Command("go", "tool", "pprof", "-top", "-nodecount=20", "-symbolize=none", view.flag,
			"-base", p.saved(early, view.kind), p.saved(late, view.kind))
		out, err := cmd.CombinedOutput()
		fmt.Fprintf(&text, "%s\n%s", cmd, out)
		if err != nil {
			fmt.Fprintln(&text, err)
		}
	}
	return text.String()
}
