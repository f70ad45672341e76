package main

import (
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var (
	testFunction = regexp.MustCompile(`^(Test|Fuzz)\w+`)
	// randomized matches a fuzz target, a suite of the simulator, or a property test.
	randomized = regexp.MustCompile(`^Fuzz|Suite\.run\(|\brapid\.(Make)?Check\(`)
	seedFlag   = regexp.MustCompile(`flag\.\w+\((?:&\S+ )?"((?:\w+\.)?seed)"`)
)

// unsearchedSeeds are the seed flags that no line sets.
var unsearchedSeeds = []string{
	"faults.seed", // the lines name their plans with faults.replay
	"soak.seed",   // a leak needs an hour to show
}

func TestTable_HasEveryRandomizedTest(t *testing.T) {
	checked := 0
	for _, dir := range sourceDirs(t) {
		source := testSource(t, dir)
		lines := slices.DeleteFunc(targetsOf(campaigns), func(l *target) bool { return l.dir != dir })
		for function := range strings.SplitSeq(source, "\nfunc ") {
			if !strings.HasPrefix(function, "Fuzz") && !strings.Contains(function, "Check(") && dir != simulator {
				continue // which is much faster than the expression
			}
			if !randomized.MatchString(function) {
				continue
			}
			checked++
			name, _, _ := strings.Cut(function, "(")
			if !slices.ContainsFunc(lines, func(l *target) bool { return regexp.MustCompile(l.run).MatchString(name) }) {
				t.Errorf("%s: no line of table.go runs %s", dir, name)
			}
		}
		for _, m := range seedFlag.FindAllStringSubmatch(source, -1) {
			checked++
			sets := func(l *target) bool { return strings.Contains(l.flags, "-"+m[1]+"=SEED") }
			if !slices.ContainsFunc(lines, sets) && !slices.Contains(unsearchedSeeds, m[1]) {
				t.Errorf("%s: no line of table.go sets -%s=SEED", dir, m[1])
			}
		}
	}
	if checked < 70 {
		t.Errorf("found only %d randomized tests and seed flags", checked)
	}
}

// sourceDirs lists the repository's directories, without this one, whose tests quote others.
func sourceDirs(t *testing.T) (dirs []string) {
	err := filepath.WalkDir("../..", func(path string, entry fs.DirEntry, err error) error {
		dir, below := strings.CutPrefix(path, "../../")
		if err != nil || !entry.IsDir() || !below || dir == "integration/campaign" {
			return err
		}
		if entry.Name()[0] == '.' || slices.Contains([]string{"testdata", "bin", "dist", "deps"}, entry.Name()) {
			return fs.SkipDir
		}
		dirs = append(dirs, dir)
		return nil
	})
	must(t, err)
	return dirs
}

func TestTable_LinesNameTestsAndFlagsThatExist(t *testing.T) {
	names := map[string]bool{}
	for _, l := range targetsOf(campaigns) {
		if names[l.name] || l.weight < 1 || !l.fuzzes() && !strings.Contains(l.flags, "=SEED") {
			t.Errorf("%s needs a name of its own, a weight and a seed", l.name)
		}
		names[l.name] = true
		source := testSource(t, l.dir)
		topLevel, _, _ := strings.Cut(l.run, "/")
		pattern := regexp.MustCompile(topLevel)
		chosen := func(function string) bool { return pattern.MatchString(testFunction.FindString(function)) }
		if !slices.ContainsFunc(strings.Split(source, "\nfunc "), chosen) {
			t.Errorf("%s: %s has no test that matches %q", l.name, l.dir, l.run)
		}
		for word := range strings.FieldsSeq(l.flags) {
			if name, _, _ := strings.Cut(word[1:], "="); !hasFlag(source, name) {
				t.Errorf("%s: %s has no flag -%s", l.name, l.dir, name)
			}
		}
	}
}

func hasFlag(source, name string) bool {
	if strings.HasPrefix(name, "rapid.") {
		return strings.Contains(source, `"pgregory.net/rapid"`)
	}
	ofGoTest := slices.Contains([]string{"parallel", "test.parallel", "count"}, name)
	return ofGoTest || strings.Contains(source, "("+strconv.Quote(name)+",")
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
