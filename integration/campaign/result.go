package main

import (
	"cmp"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// outcome is how a piece has ended.
type outcome int

const (
	failed outcome = iota
	passed
	skipped
	interrupted
	outcomes = iota
)

func (o outcome) String() string {
	return [outcomes]string{"FAILED", "ok", "skipped", "interrupted"}[o]
}

type result struct {
	testRun
	outcome outcome
	took    time.Duration
	// detail is the reason for a skip, or the report of a failure.
	detail string
}

var (
	failedTest  = regexp.MustCompile(`(?m)^--- FAIL: (\w+)`)
	passedTest  = regexp.MustCompile(`(?m)^--- PASS: `)
	skippedTest = regexp.MustCompile(`(?m)^ *--- SKIP: (\S+)`)
	// A test names its failed seed as a subtest, such as TestA/17 or TestA/seed=17, or in a message "seed 17: ...".
	failedSeed = regexp.MustCompile(`--- FAIL: \S+[/=](\d+) |\.go:\d+: seed (\d+): `)
	// notRun is a scenario of parity for which the host lacks something.
	notRun      = regexp.MustCompile(`NOT RUN \S+: .*`)
	fuzzedInput = regexp.MustCompile(`execs: [1-9]`)
	// Go's fuzzer now and then reports the end of its own time as an error. A target's error names a file and an input.
	fuzzTimeOver = regexp.MustCompile(`--- FAIL: Fuzz\w+ \S+\n +context deadline exceeded\n`)
	nextTest     = regexp.MustCompile(`^=== \w+ +(\S+)`)
	message      = regexp.MustCompile(`^ +\w+\.go:\d+: (.*)`)
	// replayedVariable matches the variables that decide which code a test runs.
	replayedVariable = regexp.MustCompile(`^(GOFLAGS|TROUPE_(TEST_MISTAKE|TEST_WEED|PEERS_DIR|\w+_BINARY|\w+_CTL))$`)
)

// classify returns the outcome of a piece, and its reason. A test program also succeeds if it has tested nothing.
func (p testRun) classify(output string, exit error, cancelled bool) (outcome, string) {
	skip := skippedTest.FindStringSubmatch(output)
	switch {
	case fuzzTimeOver.MatchString(output) && fuzzedInput.MatchString(output):
		return passed, ""
	case exit != nil && cancelled && !failedTest.MatchString(output):
		return interrupted, ""
	case exit != nil:
		return failed, cmp.Or(failedTest.FindString(output), exit.Error())
	case skip != nil:
		return skipped, lastMessage(output, skip[1])
	case notRun.MatchString(output):
		return skipped, notRun.FindString(output)
	case !passedTest.MatchString(output):
		return failed, "no test has run"
	case p.fuzzes() && !fuzzedInput.MatchString(output):
		return skipped, "the time was over before the first new input"
	}
	return passed, ""
}

// lastMessage returns what a test has logged last. The output of parallel tests is interleaved.
func lastMessage(output, test string) string {
	last := test + " has skipped"
	current := ""
	for text := range strings.Lines(output) {
		if m := nextTest.FindStringSubmatch(text); m != nil {
			current = m[1]
		}
		if m := message.FindStringSubmatch(text); m != nil && current == test {
			last = m[1]
		}
	}
	return last
}

// replay returns a shell command that repeats a failed piece, or only its first failed test and seed.
func (p testRun) replay(output, logs string) string {
	var command strings.Builder
	for _, variable := range os.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		if value != "" && replayedVariable.MatchString(name) {
			command.WriteString(name + "=" + shellLine([]string{value}) + " ")
		}
	}
	run := p.run
	if m := failedTest.FindStringSubmatch(output); m != nil && !strings.Contains(run, "/") {
		run = "^" + m[1] + "$"
	}
	words := test{tags: p.tags, dir: p.dir, timeout: testRunTimeout.String()}.goTest(run)
	if p.fuzzes() {
		words = append(words, "-exec=env -C "+shellLine([]string{logs})) // where the input is
	}
	seed, count := p.seedsToReplay(output)
	return command.String() + "go " + shellLine(append(words, p.testFlags(seed, count, "")...))
}

func (p testRun) seedsToReplay(output string) (first, count uint64) {
	if m := failedSeed.FindStringSubmatch(output); m != nil && strings.Contains(p.flags, "COUNT") {
		seed, err := strconv.ParseUint(m[1]+m[2], 10, 64)
		if err == nil && seed >= p.seed {
			return seed, 1
		}
	}
	return p.seed, p.seeds
}
