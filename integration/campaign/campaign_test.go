package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestCommands_PassKeysAndDefaultsAsFlags(t *testing.T) {
	const common = "test -count=1 -v "
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string][]string{
		"storm": {"-timeout=0 -tags=slow,compat,long ./integration/campaign/storm -storm.minutes=1"},
		"parity count=1 scenario=rtt=60,loss=harsh@2": {"-timeout=0 -tags=slow,compat,long ./integration/campaign/parity " +
			"-run=Parity$ -parity.count=1 -parity.scenario=rtt=60,loss=harsh@2"},
		"damage clusters=6 keep=failed run=Sole": {"-timeout=0 -tags=slow,compat,long ./integration/campaign/damage " +
			"-run=Sole -damage.faults=300 -damage.sole=100 -parallel=6 -damage.keep=" + filepath.Join(here, "failed")},
		"sim seed=17 runs=1 log=true": {
			"-timeout=1h -tags=slow,compat,long ./cmd/internal/clustersim " +
				"-run=Crashes -sim.seed=17 -sim.runs=1 -sim.log=true",
			"-timeout=1h ./watchactor -run=TestStreams -watch.seed=17 -watch.runs=1",
			"-timeout=1h ./leaseactor -run=TestLeases -lease.seed=17 -lease.runs=1",
		},
	} {
		args := strings.Fields(line)
		c, err := find(args[0])
		if err != nil {
			t.Fatal(err)
		}
		commands, err := c.commands(args[1:])
		var got []string
		for _, words := range commands {
			got = append(got, strings.TrimPrefix(strings.Join(words, " "), common))
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %q, %v; want %q", line, got, err, want)
		}
	}
}

func TestCommands_RefuseAMistakeAndNameTheChoices(t *testing.T) {
	if _, err := find("fualts"); err == nil || !strings.Contains(err.Error(), "faults, parity, storm") {
		t.Errorf("an unknown name: %v", err)
	}
	storm, err := find("storm")
	if err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]string{
		"30":            `"30" is not of the form key=value; storm takes minutes=1 seed=... run=...`,
		"seed=":         "not of the form key=value",
		"=1":            "not of the form key=value",
		"minute=3":      `storm has no key "minute"; it takes minutes=1`,
		"seed=1 seed=2": "given twice",
	} {
		if _, err := storm.commands(strings.Fields(line)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}

func TestTestOutput_NotesWhetherATestHasBegun(t *testing.T) {
	var passed strings.Builder
	output := &testOutput{to: &passed}
	for _, part := range []string{"testing: warning: no tests to run\nPASS\n", "=== R", "UN   TestA\n"} {
		if output.began {
			t.Fatalf("a test has begun in %q", &passed)
		}
		if _, err := output.Write([]byte(part)); err != nil {
			t.Fatal(err)
		}
	}
	if !output.began || !strings.HasSuffix(passed.String(), "PASS\n=== RUN   TestA\n") {
		t.Errorf("began is %t after %q", output.began, &passed)
	}
}

func TestShellLine_QuotesWhatAShellWouldRead(t *testing.T) {
	if got := shellLine([]string{"-v", "-run=A|B$", "it's"}); got != `-v '-run=A|B$' 'it'\''s'` {
		t.Error(got)
	}
}

// Few campaigns run often, so a renamed flag or test would otherwise go unnoticed.
func TestTable_NamesTestsAndFlagsThatExist(t *testing.T) {
	testName := regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w+)`)
	for _, c := range campaigns {
		for _, test := range c.tests {
			source := testSource(t, test.dir)
			chosen := regexp.MustCompile(test.run)
			isChosen := func(match []string) bool { return chosen.MatchString(match[1]) }
			if !slices.ContainsFunc(testName.FindAllStringSubmatch(source, -1), isChosen) {
				t.Errorf("%s: %s has no test that matches %q", c.name, test.dir, test.run)
			}
			for _, s := range test.settings {
				if !hasFlag(source, s.flag) {
					t.Errorf("%s: %s has no flag -%s", c.name, test.dir, s.flag)
				}
			}
		}
	}
}

func testSource(t *testing.T, dir string) string {
	files, err := filepath.Glob(filepath.Join("../..", dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(text)
	}
	return all.String()
}
