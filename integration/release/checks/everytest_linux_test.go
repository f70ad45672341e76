//go:build slow

package checks

import (
	"go/build"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	testFunction = regexp.MustCompile(`\nfunc ((?:Test|Fuzz|Example)\w*)\(`)
	searchedFor  = regexp.MustCompile(`//go:build long\n|\nfunc Fuzz|\.md"|\.CheckQuotes\(`)
	// ofSubtests finds the alternatives of a -skip pattern that leave the test itself running.
	ofSubtests = regexp.MustCompile(`[^|]*/[^|]*`)
)

func TestRelease_RunsEveryTest(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	tree := readTree(t, r)
	r.commit()
	if out := r.release(""); !strings.Contains(out, "; dearer than baseline: lists |") {
		t.Errorf("the table does not name the costs that have risen:\n%s", out)
	}
	if len(tree.tests) < 500 {
		t.Fatalf("found only %d files of tests", len(tree.tests))
	}
	calls := r.callsOf("go")
	inputs := checkInputs(t)
	for file, names := range tree.tests {
		missing := slices.Clone(names)
		for _, c := range calls {
			if !tree.compiles(t, c, file) || c.flag("-run") == "Peers" { // which only builds etcd
				continue
			}
			if !slices.ContainsFunc(inputs[c.check], func(input string) bool { return within(file, input) }) {
				t.Errorf("the row %s tests %s: add its folder to the row's inputs in .ci/checks", c.check, file)
			}
			missing = slices.DeleteFunc(missing, c.selector())
		}
		if len(missing) > 0 {
			t.Errorf("no row of .ci/release runs %v of %s", missing, file)
		}
	}
	requireEveryStep(t, r)
	requireEveryCampaign(t, r)
}

// coveredSteps are the steps of .ci/run and .ci/full that a release does not call, with the row that runs their tests.
var coveredSteps = map[string]string{
	"processes": "compat", "etcd": "compat", "release": "compat", "simulator": "simulator",
	"seeds": "search", "faults": "search", "campaigns": "search",
}

func requireEveryStep(t *testing.T, r *repository) {
	logs, err := r.run("sh", "-c", "cat .git/release-checks/*/*.log")
	must(t, err)
	scripts := read(t, root+"/.ci/run") + read(t, root+"/.ci/full")
	for _, step := range captures(regexp.MustCompile(`\nstep_(\w+)\(`), scripts) {
		if coveredSteps[step] == "" && !strings.Contains(logs, "== ok: "+step+" (") {
			t.Errorf("no row of .ci/release runs the step %s", step)
		}
	}
}

// inLong are the campaigns without a seed that the row "long" runs by their files, and not by their names.
var inLong = []string{"clients", "backup-memory"}

func requireEveryCampaign(t *testing.T, r *repository) {
	log, err := r.run("sh", "-c", "cat .git/release-checks/*/search.log")
	must(t, err)
	searched := captures(regexp.MustCompile(`(?m)^[\d:]+ ok +([\w-]+)`), log)
	ran := slices.Concat(searched, inLong)
	for _, c := range r.callsOf("campaign") {
		if strings.Contains(c.flag("run"), "Injected") {
			continue
		}
		name := c.args[0]
		ran = append(ran, name)
		if slices.Contains(searched, name) {
			t.Errorf("both the search and the row %s run %s: give the search skip=%[2]s", c.check, name)
		}
	}
	list, err := r.run("../campaign")
	must(t, err)
	campaigns := captures(regexp.MustCompile(`(?m)^([\w-]+)  +\S`), list)
	if len(campaigns) < 20 {
		t.Fatalf("found only %v in:\n%s", campaigns, list)
	}
	for _, name := range campaigns {
		if !slices.Contains(ran, name) {
			t.Errorf("no row of .ci/release runs the campaign %s: give it a line for the search, or a row", name)
		}
	}
}

// sourceTree describes the real repository by paths from its root.
type sourceTree struct {
	// tests has the test functions of each file.
	tests map[string][]string
	// modules are the folders that have a go.mod.
	modules []string
}

// readTree also copies the files that the scripts search for.
func readTree(t *testing.T, into *repository) sourceTree {
	tree := sourceTree{tests: map[string][]string{}}
	must(t, fs.WalkDir(os.DirFS(root), ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || file == ".":
			return err
		case entry.IsDir() && (entry.Name() == "testdata" || strings.HasPrefix(entry.Name(), ".")):
			return fs.SkipDir
		case entry.Name() == "go.mod":
			tree.modules = append(tree.modules, path.Dir(file))
			into.write(file, "")
		case strings.HasSuffix(file, "_test.go"):
			text := read(t, path.Join(root, file))
			must(t, os.MkdirAll(path.Join(into.dir, path.Dir(file)), 0o755)) // the search runs tests there
			isMain := func(name string) bool { return name == "TestMain" }
			tree.tests[file] = slices.DeleteFunc(captures(testFunction, text), isMain)
			if searchedFor.MatchString(text) {
				into.write(file, text)
			}
		}
		return nil
	}))
	return tree
}

// compiles reports whether a command's packages and tags include the file.
func (tree sourceTree) compiles(t *testing.T, c call, file string) bool {
	start := path.Clean(c.flag("-C"))
	inOtherModule := func(module string) bool { return within(file, module) != within(start, module) }
	if slices.ContainsFunc(tree.modules, inOtherModule) {
		return false
	}
	dir := path.Dir(file)
	namesDir := func(arg string) bool {
		if !strings.HasPrefix(arg, ".") {
			return arg == "troupe/"+dir
		}
		folder, below := strings.CutSuffix(arg, "/...")
		folder = path.Join(start, folder)
		return folder == dir || below && within(dir, folder)
	}
	if !slices.ContainsFunc(c.args, namesDir) {
		return false
	}
	tier := build.Default
	tier.BuildTags = strings.Split(c.flag("-tags"), ",")
	matches, err := tier.MatchFile(path.Join(root, dir), path.Base(file))
	must(t, err)
	return matches
}

// selector returns whether the command runs a test of a file that it compiles. A run with -short does not count,
// because a test may skip in it.
func (c call) selector() func(test string) bool {
	ofTests, _, _ := strings.Cut(c.flag("-run"), "/")
	run := regexp.MustCompile(ofTests)
	skip := regexp.MustCompile(ofSubtests.ReplaceAllLiteralString(c.flag("-skip"), "^$"))
	return func(test string) bool {
		skipped := c.flag("-skip") != "" && skip.MatchString(test)
		return run.MatchString(test) && !skipped && !slices.Contains(c.args, "-short")
	}
}

func checkInputs(t *testing.T) map[string][]string {
	inputs := map[string][]string{}
	for line := range strings.Lines(read(t, root+"/.ci/checks")) {
		if fields := strings.Fields(line); len(fields) > 3 && fields[0] != "#" {
			inputs[fields[0]] = fields[3:]
			if fields[3] == "commit" {
				inputs[fields[0]] = []string{"."}
			}
		}
	}
	return inputs
}

func within(file, folder string) bool {
	return folder == "." || strings.HasPrefix(file+"/", folder+"/")
}
