package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// testRunTimeout ends a piece that hangs, with the stacks of its goroutines. A sound piece can take minutes: the first
	// may build etcd, and parity runs a scenario three times before it reports a difference.
	testRunTimeout = 15 * time.Minute
	// Go reports an input as hung only after 10 s, so a fuzzer must run well beyond that to find an endless loop.
	fuzzTime = 30 * time.Second
)

// lowPriority lets servers go first. At nice's default of 10, the others hardly advance on a busy machine.
var lowPriority = []string{"nice", "-n", "5"}

// testRun is one run of a line.
type testRun struct {
	*target
	seed uint64
}

func (p testRun) title() string {
	if p.fuzzes() {
		return p.name
	}
	return fmt.Sprintf("%s, seed %d", p.name, p.seed)
}

// testFlags fills in the line's flags. Without logs, it omits those that need them.
func (l line) testFlags(seed, count uint64, logs string) (flags []string) {
	values := strings.NewReplacer("SEED", fmt.Sprint(seed), "COUNT", fmt.Sprint(count), "LOGS", logs)
	for word := range strings.FieldsSeq(l.flags) {
		if logs != "" || !strings.Contains(word, "LOGS") {
			flags = append(flags, values.Replace(word))
		}
	}
	return flags
}

// runner runs pieces, and builds each test program when the first piece needs it. The tests themselves build the
// daemon, which package harness does once for all children of a process.
type runner struct {
	// work has the programs and the tests' temporary files. logs has a directory for each running or failed piece.
	work, logs, goCache string
	mu                  sync.Mutex
	programs            map[string]func() (string, error)
}

func newRunner(logs string) (*runner, error) {
	if _, err := os.Stat("go.mod"); err != nil {
		return nil, fmt.Errorf("run the search in the repository's root: %w", err)
	}
	goCache, err := exec.Command("go", "env", "GOCACHE").Output()
	if err != nil {
		return nil, err
	}
	r := &runner{goCache: strings.TrimSpace(string(goCache)), programs: map[string]func() (string, error){}}
	if r.logs, err = filepath.Abs(logs); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(r.logs, 0o755); err != nil {
		return nil, err
	}
	r.work, err = os.MkdirTemp("", "search")
	return r, err
}

func (r *runner) close() error { return os.RemoveAll(r.work) }

func (r *runner) run(ctx context.Context, p testRun) result {
	res, err := r.attempt(ctx, p)
	switch {
	case err != nil && ctx.Err() != nil:
		return result{testRun: p, outcome: interrupted}
	case err != nil:
		return result{testRun: p, outcome: failed, detail: "  " + err.Error()}
	}
	return res
}

// attempt returns an error if the piece could not be run, and keeps its logs only if it has failed.
func (r *runner) attempt(ctx context.Context, p testRun) (result, error) {
	program, err := r.builder(ctx, p.target)()
	if err != nil {
		return result{}, err
	}
	logs, err := os.MkdirTemp(r.logs, "troupe-"+strings.ReplaceAll(p.name, "/", "-")+"-")
	if err != nil {
		return result{}, err
	}
	log, err := os.Create(filepath.Join(logs, "output.log"))
	if err != nil {
		return result{}, err
	}
	defer log.Close()
	began := time.Now()
	exit := r.test(ctx, p, program, logs, log)
	output, err := os.ReadFile(log.Name())
	if err != nil {
		return result{}, err
	}
	res := result{testRun: p, took: time.Since(began)}
	res.outcome, res.detail = p.classify(string(output), exit, ctx.Err() != nil)
	if res.outcome != failed {
		return res, os.RemoveAll(logs)
	}
	res.detail = fmt.Sprintf("  %s\n  log: %s\nreplay: %s", res.detail, log.Name(), p.replay(string(output), logs))
	return res, nil
}

// builder returns a function that builds the target's test program once, and returns its path.
func (r *runner) builder(ctx context.Context, t *target) func() (string, error) {
	words := []string{"go", "test", "-C", t.dir, "-c", "-vet=off", "-tags=" + t.tags}
	if t.fuzzes() {
		// Coverage counts only in the package and those beside it. With all dependencies, fuzzing is ten times slower.
		words = append(words, "-gcflags=../...=-d=libfuzzer")
	}
	key := shellLine(words)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.programs[key] == nil {
		program := filepath.Join(r.work, fmt.Sprint(filepath.Base(t.dir), len(r.programs), ".test"))
		r.programs[key] = sync.OnceValues(func() (string, error) {
			build := r.command(ctx, slices.Concat(lowPriority, words, []string{"-ldflags=-w", "-o", program}))
			if output, err := build.CombinedOutput(); err != nil {
				return "", fmt.Errorf("the test does not build: %w\n%sreplay: %s -o /dev/null", err, output, key)
			}
			return program, nil
		})
	}
	return r.programs[key]
}

// test runs the piece's process.
func (r *runner) test(ctx context.Context, p testRun, program, logs string, output io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, testRunTimeout+time.Minute) // the fuzzer ignores -test.timeout
	defer cancel()
	words := []string{program, "-test.v", "-test.timeout=" + testRunTimeout.String(), "-test.run=" + p.run}
	if !p.startsServers() {
		words = slices.Concat(lowPriority, words)
	}
	cmd := r.command(ctx, append(words, p.testFlags(p.seed, p.seeds, logs)...))
	cmd.Dir = p.dir
	cmd.Env = append(cmd.Env, "TROUPE_TEST_LOGS="+logs)
	cmd.Stdout = output
	cmd.Stderr = output
	if p.fuzzes() {
		// The fuzzer saves a failing input below its working directory. In the package, that would dirty the tree.
		cmd.Dir = logs
		cmd.Args = append(cmd.Args, "-test.run=^$", "-test.fuzz="+p.run, "-test.fuzztime="+fuzzTime.String(),
			"-test.parallel=1", "-test.fuzzminimizetime=20x",
			"-test.fuzzcachedir="+filepath.Join(r.goCache, "fuzz", "troupe", p.dir))
	}
	return cmd.Run()
}

// command returns a process that is killed with all its children when ctx ends. Their temporary files go with r.work.
func (r *runner) command(ctx context.Context, words []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Env = append(os.Environ(), "GOTMPDIR="+r.work) // not TMPDIR, where all tests of the host reserve their ports
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}
