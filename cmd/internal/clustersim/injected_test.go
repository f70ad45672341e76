//go:build long

package clustersim

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const (
	injectedVariable = "TROUPE_TEST_INJECTED"
	// Each mistake gets injectedSeedsMax seeds, as many as a release runs, in processes of injectedBatch.
	injectedSeedsMax, injectedBatch = 2000, 10
)

// mistake replaces a condition in the source of a core, which has no seam for it. If right is "before" and the
// beginning of a statement, wrong is inserted there instead.
type mistake struct {
	name, file, right, wrong string
	checker                  invariant
}

var mistakes = []mistake{
	{"marked write relayed", "forwarded.go", "f.term != leaderTerm", "(leads && f.term != leaderTerm)", atMostOnce},
	{"marked write appended in a later term", "forwarded.go", "f.term != leaderTerm", "!leads", atMostOnce},
	{"late return taken for the last attempt", "forwarded.go", "m.attemptTerm == mark", "true", atMostOnce},
	{"repeated within its term", "repeat.go", "m.attemptTerm < c.repeats.committedTerm",
		"m.attemptTerm <= c.repeats.committedTerm", atMostOnce},
	{"unmarked write repeated", "repeat.go", "m.attemptTerm != 0", "true", atMostOnce},
	{"repeated before the new term has committed", "repeat.go", "r.checkedTerm == r.committedTerm",
		"func() bool { r.committedTerm = c.term; return r.checkedTerm == c.term }()", atMostOnce},
	{"repeated across a snapshot", "install.go", "p.Entry == nil", "false", atMostOnce},
	{"marked without an announcement", "repeat.go", "c.repeats.announcedIn != term", "false", lostRepeated},
	{"never repeated", "repeat.go", "!c.lost(m)", "true", lostRepeated},
	{"abandoned write stays queued", "leader.go", "m.abandoned()", "false", abandonedDropped},
	{"forwarded without its caller", "abandon.go", "own != nil", "false", abandonedDropped},
	{"read answered for a minority", "followerread.go", "len(voters) > votersForPairMax", "false", linearizable},
	{"read answered before the term's first commit", "followerread.go",
		"c.termAt(proto.Index(status.GetCommit())) != proto.Term(status.GetTerm())", "false", linearizable},
	{"never patient", "electionbackoff.go", "p.count >= shortSilencesMax", "false", silencesEnd},
	{"always patient", "electionbackoff.go", "c.patience.active()", "true", failoverIsFast},
	{"raft's timer runs on", "electionbackoff.go", "f.silence >= f.extra", "true", silencesEnd},
	{"patience ends when a leader steps down", "core.go", "before c.leader, c.role = leader, s.RaftState",
		"if c.leads() && leader == 0 && proto.Term(c.node.BasicStatus().GetTerm()) == c.term " +
			"{ c.patience = electionBackoff{} }",
		cutsSeldomKeep},
	{"only voter follows an unknown leader", "unknownleader.go", "!c.soleVoter()", "true", timelinesApart},
	{"a second leader of the term is answered", "reusedterm.go", "c.leader != 0", "false", duplicateLeaderIsAlone},
	{"a follower that is ahead confirms reads", "contradiction.go", "m.GetCommit() > commit", "false",
		duplicateLeaderIsAlone},
	{"appends carry no checksum", "reusedterm.go", "prev != nil", "false", logsUnmixed},
	{"entries are not compared", "reusedterm.go", "!bytes.Equal(own.GetData(), e.GetData())", "false", logsUnmixed},
	{"a candidate may lack committed entries", "reusedterm.go", "asksForVote(m)", "false", majorityStays},
	{"every peer admitted", "datastatus.go", "c.cfg.Standing == nil", "true", strangersSilent},
}

// compareMistakes are in the actor that compares the members' data.
var compareMistakes = []mistake{
	{"sole voter does not listen", "listen.go", "c.listen.span > 0", "false", initialMemberListens},
	{"callers are not asked", "listen.go", "l.stage == beforeListening", "true", initialMemberListens},
	{"digests are not compared", "proof.go", "digest != *a.Digest", "false", strangersKeptOut},
	{"wiped founder votes", "core.go", "m.listsAsStarted", "false", leaderComplete},
}

// replacement returns a piece of the source, and one that makes the mistake if the variable names it.
func (m mistake) replacement() (right, either string) {
	if statement, inserts := strings.CutPrefix(m.right, "before "); inserts {
		return statement, fmt.Sprintf("if injected == %q { %s }; %s", m.name, m.wrong, statement)
	}
	condition := strings.TrimPrefix(m.right, "if ") // which may stand there to tell the place
	either = fmt.Sprintf("(injected != %[1]q && (%[2]s) || injected == %[1]q && %[3]s)", m.name, condition, m.wrong)
	return m.right, strings.Replace(m.right, condition, either, 1)
}

// test is the one whose runs have the mistake's checker.
func (m mistake) test() string {
	if slices.Contains(startMistakes, m) {
		return "TestStarts"
	}
	if slices.Contains(settingsMistakes, m) {
		return "TestSettings"
	}
	if m.checker == timelinesApart || m.checker == initialMemberListens {
		return "TestLostInitialMembers"
	}
	if m.checker == duplicateLeaderIsAlone || m.checker == logsUnmixed || m.checker == majorityStays {
		return "TestReusedTerms"
	}
	if m.checker == strangersSilent || slices.Contains(compareMistakes, m) {
		return "TestStrangers"
	}
	if slices.Contains(raftMistakes, m) {
		return "TestSeeds"
	}
	if m.checker == silencesEnd || m.checker == failoverIsFast {
		return "TestSilences"
	}
	if m.checker == cutsSeldomKeep {
		return "TestShortCuts"
	}
	if m.checker == quorumKept {
		return "TestForming"
	}
	if m.checker == linearizable {
		return "TestStaleLeaders"
	}
	if slices.Contains(voterMistakes, m) {
		return "TestDamagedVoters"
	}
	if slices.Contains(lockMistakes, m) {
		return "TestLocks"
	}
	return "TestFailovers"
}

func TestInjectedBugs(t *testing.T) {
	requireFound(t, "../../../raftactor/internal/raftcore", mistakes)
}

func TestInjectedCompareBugs(t *testing.T) {
	requireFound(t, "../../node/internal/samedata", compareMistakes)
}

// requireFound builds the simulator once with all mistakes below a directory, of which a variable switches one on.
func requireFound(t *testing.T, coreDir string, mistakes []mistake) {
	program := buildWithMistakes(t, coreDir, mistakes)
	for _, m := range mistakes {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel() // each runs the simulator in processes of its own
			for seed := 1; seed <= injectedSeedsMax; seed += injectedBatch {
				output, _ := runInjected(t, program, m, m.name, seed) // the output tells which checker has failed
				for line := range strings.Lines(output) {
					if !strings.Contains(line, fmt.Sprintf("%q violated", m.checker)) {
						continue
					}
					t.Logf("%.200s", strings.TrimSpace(line))
					if output, err := runInjected(t, program, m, "", seed); err != nil {
						t.Errorf("these seeds also fail without the mistake:\n%s", output)
					}
					return
				}
			}
			t.Errorf("no violation of %q in %d seeds", m.checker, injectedSeedsMax)
		})
	}
}

func runInjected(t *testing.T, program string, m mistake, name string, seed int) (string, error) {
	general := m.checker != leaderPlaced && m.checker != leadershipSettles
	command := exec.CommandContext(t.Context(), program, "-test.run=^"+m.test()+"$", fmt.Sprint("-sim.seed=", seed),
		fmt.Sprint("-sim.runs=", injectedBatch), fmt.Sprint("-sim.general=", general))
	command.Env = append(os.Environ(), injectedVariable+"="+name)
	output, err := command.CombinedOutput()
	return string(output), err
}

func buildWithMistakes(t *testing.T, coreDir string, mistakes []mistake) (program string) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	core, err := filepath.Abs(coreDir)
	check(err)
	sources := map[string]string{}
	for _, m := range mistakes {
		dir := filepath.Dir(m.file)
		sources[filepath.Join(dir, "injected.go")] = fmt.Sprintf("package %s\nimport \"os\"\nvar injected = os.Getenv(%q)",
			filepath.Base(filepath.Join(core, dir)), injectedVariable)
		if sources[m.file] == "" {
			source, err := os.ReadFile(filepath.Join(core, m.file))
			check(err)
			sources[m.file] = string(source)
		}
		right, either := m.replacement()
		if !strings.Contains(sources[m.file], right) {
			t.Fatalf("%s no longer has %s", m.file, right)
		}
		sources[m.file] = strings.Replace(sources[m.file], right, either, 1)
	}
	dir, replace := t.TempDir(), map[string]string{}
	for name, source := range sources {
		copied := filepath.Join(dir, fmt.Sprint(len(replace), ".go"))
		replace[filepath.Join(core, name)] = copied
		check(os.WriteFile(copied, []byte(source), 0o600))
	}
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	check(err)
	overlayPath, program := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "injected.test")
	check(os.WriteFile(overlayPath, overlay, 0o600))
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-overlay", overlayPath,
		"-o", program)
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	return program
}
