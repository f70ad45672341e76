//go:build slow

package checks

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// root is the root of the real repository.
const root = "../../.."

// repository is a scratch repository with the real scripts, in which nothing is built, tested or installed.
type repository struct {
	t          *testing.T
	dir, calls string
	env        []string
	// releases is the text of the changelog.
	releases string
}

func newRepository(t *testing.T) *repository {
	source, err := filepath.Abs(root)
	must(t, err)
	work := t.TempDir()
	r := &repository{t: t, dir: work + "/repository", calls: work + "/calls"}
	r.env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "GIT_") })
	r.env = append(r.env, "SOURCE="+source, "CALLS="+r.calls, "PROGRAMS="+work, "CI=", "CGROUP_VERSION=1",
		"REAL_PATH="+os.Getenv("PATH"), "PATH="+work+"/bin:"+os.Getenv("PATH"),
		"REAL_CACHE="+os.Getenv("XDG_CACHE_HOME"), "XDG_CACHE_HOME="+work, "GIT_CONFIG_GLOBAL="+os.DevNull)
	must(t, os.CopyFS(r.dir+"/.ci", os.DirFS(root+"/.ci")))
	must(t, os.CopyFS(work+"/bin", os.DirFS("testdata")))
	for program := range strings.FieldsSeq(`go gofmt gcc node id apt-get micromamba chrt mountpoint promtool
		qemu-aarch64-static`) {
		must(t, os.Symlink("stand-in", work+"/bin/"+program))
	}
	for script := range strings.FieldsSeq(`cmd/packaging/release cmd/packaging/reproduce cmd/packaging/vulncheck
		integration/harness/cgroup/emulate`) {
		must(t, os.MkdirAll(filepath.Join(r.dir, filepath.Dir(script)), 0o755))
		must(t, os.Symlink(work+"/bin/stand-in", filepath.Join(r.dir, script)))
	}
	build := exec.Command("go", "build", "-o", work, "troupe/integration/campaign", "./internal/commentsonly")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	r.copy("integration/internal/injected/mistakes.go", "cmd/internal/clustersim/injected_test.go",
		"cmd/internal/clustersim/invariants_test.go")
	r.git("init")
	r.recordRelease()
	return r
}

// recordRelease makes the present files the last release.
func (r *repository) recordRelease() {
	const file = "integration/harness/lastrelease.go"
	commit := r.commit()
	r.write(file, regexp.MustCompile(`"[0-9a-f]{7,}"`).ReplaceAllString(read(r.t, root+"/"+file), `"`+commit+`"`))
	r.releases += "## 0.1.0 (commit " + commit + ")\n"
	r.write("CHANGELOG.md", r.releases)
	r.commit()
}

// copy takes files from the real repository.
func (r *repository) copy(files ...string) {
	for _, file := range files {
		r.write(file, read(r.t, filepath.Join(root, file)))
	}
}

// extend commits one more line of a file.
func (r *repository) extend(file, line string) {
	r.write(file, read(r.t, filepath.Join(r.dir, file))+"\n"+line+"\n")
	r.commit()
}

func (r *repository) run(words ...string) (string, error) {
	command := exec.CommandContext(r.t.Context(), words[0], words[1:]...)
	command.Dir = r.dir
	command.Env = r.env
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // the stand-in may kill its group
	out, err := command.CombinedOutput()
	return string(out), err
}

func (r *repository) git(args ...string) string {
	out, err := r.run(append([]string{"git", "-c", "user.name=test", "-c", "user.email=test@example.com"}, args...)...)
	if err != nil {
		r.t.Fatalf("git %v: %v\n%s", args, err, out)
	}
	return out
}

func (r *repository) write(name, text string) {
	path := filepath.Join(r.dir, name)
	must(r.t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(r.t, os.WriteFile(path, []byte(text), 0o600))
}

// commit adds these files and all that were written, and returns the commit as the table shows it.
func (r *repository) commit(newFiles ...string) string {
	for _, name := range newFiles {
		r.write(name, "new")
	}
	r.git("add", ".")
	r.git("commit", "--allow-empty", "-m", "change")
	return r.git("rev-parse", "HEAD")[:8]
}

// release runs the script. It must pass unless failing is set, which is a pattern of the commands that fail.
func (r *repository) release(failing string, checks ...string) string {
	r.t.Helper()
	must(r.t, os.RemoveAll(r.calls))
	must(r.t, os.Mkdir(r.calls, 0o755))
	out, err := r.run(append([]string{"env", "FAILING=" + failing, "bash", ".ci/release"}, checks...)...)
	if (err != nil) != (failing != "") {
		logs, _ := r.run("sh", "-c", "tail .git/release-checks/*/*.failed") // there may be none
		r.t.Fatalf("the script has ended with %v:\n%s\n%s", err, out, logs)
	}
	return out
}

// call is a test command that a row has run.
type call struct {
	check, daemon string
	args          []string
}

// callsOf returns the calls of a program in the last release.
func (r *repository) callsOf(program string) (calls []call) {
	files, err := filepath.Glob(filepath.Join(r.calls, program+".*"))
	must(r.t, err)
	for _, file := range files {
		lines := strings.Split(strings.TrimSuffix(read(r.t, file), "\n"), "\n")
		calls = append(calls, call{check: lines[0], daemon: lines[1], args: lines[2:]})
	}
	return calls
}

// flag returns the value of a flag, or "".
func (c call) flag(name string) string {
	for i, arg := range c.args {
		if arg == name {
			return c.args[i+1]
		}
		if value, found := strings.CutPrefix(arg, name+"="); found {
			return value
		}
	}
	return ""
}

// captures returns the first group of every match.
func captures(pattern *regexp.Regexp, text string) (all []string) {
	for _, match := range pattern.FindAllStringSubmatch(text, -1) {
		all = append(all, match[1])
	}
	return all
}

func read(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
