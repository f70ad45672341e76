//go:build slow

package doctor

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// lenient makes the findings independent of the machine's speed.
var lenient = []string{"--max-fsync=1h", "--max-peer-latency=1h", "--max-lag=1000000", "--sample=10ms",
	"--max-pause=1h", "--dial-timeout=30s", "--command-timeout=30s"}

var longTimeouts = []string{"--dial-timeout=30s", "--command-timeout=30s"}

type finding struct {
	Check, Member, Problem, Fix string
	Commands                    []string
	Choices                     []choice
}

type report struct {
	Members  []struct{ Name string }
	Findings []finding
	Checks   []struct {
		Name, Status string
		Skipped      []string
	}
}

func (r report) status(check string) string {
	for _, c := range r.Checks {
		if c.Name == check {
			return c.Status
		}
	}
	return ""
}

// operator runs troupectl against one member.
type operator struct {
	t          *testing.T
	at         *clustertest.Member
	flags, env []string
}

func (o operator) run(command string, args ...string) harness.Output {
	o.t.Helper()
	return harness.Run(o.t, harness.Command{Program: harness.TroupeCtlPath(o.t), Env: o.env,
		Args: slices.Concat([]string{command, "--endpoints", o.at.URL}, o.at.ClientCerts.ClientFlags(), o.flags, args)})
}

func (o operator) succeeds(command string, args ...string) harness.Output {
	o.t.Helper()
	out := o.run(command, slices.Concat(args, longTimeouts)...)
	if out.Code != 0 {
		o.t.Fatalf("%s %q: %+v", command, args, out)
	}
	return out
}

func (o operator) doctor(args ...string) (r report) {
	o.t.Helper()
	out := o.run("doctor", slices.Concat(lenient, args, []string{"-w", "json"})...)
	if json.Unmarshal([]byte(out.Stdout), &r) != nil || out.Code != min(len(r.Findings), 1) ||
		strings.Contains(out.Stdout+out.Stderr, clustertest.RootPassword) {
		o.t.Fatalf("bad JSON, a wrong exit code, or the password: %+v", out)
	}
	return r
}

// finds waits for a finding whose "check member: problem" contains the text.
func (o operator) finds(text string, args ...string) (f finding, r report) {
	o.t.Helper()
	harness.Eventually(o.t, clustertest.Timeout, text, func() error {
		r = o.doctor(args...)
		for _, f = range r.Findings {
			if strings.Contains(strings.TrimSpace(f.Check+" "+f.Member)+": "+f.Problem, text) {
				return nil
			}
		}
		return fmt.Errorf("%+v", r)
	})
	return f, r
}

// healthy waits until the cluster has settled, with no finding and the given checks passed.
func (o operator) healthy(passed ...string) (r report) {
	o.t.Helper()
	harness.Eventually(o.t, clustertest.Timeout, "no findings", func() error {
		r = o.doctor()
		if len(r.Findings) > 0 || slices.ContainsFunc(passed, func(c string) bool { return r.status(c) != "passed" }) {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	return r
}

// apply runs the printed commands in a shell, and returns its directory.
func (o operator) apply(f finding) (dir string) {
	o.t.Helper()
	if len(f.Commands) == 0 {
		o.t.Fatalf("no commands in %+v", f)
	}
	dir = o.t.TempDir()
	path := o.t.TempDir() // with troupectl alone, as after installing the .deb
	must(o.t, os.Symlink(harness.TroupeCtlPath(o.t), filepath.Join(path, "troupectl")))
	env := append([]string{"DIR=" + dir, "ETCDCTL_DIAL_TIMEOUT=30s", "ETCDCTL_COMMAND_TIMEOUT=30s", "PATH=" + path},
		o.env...)
	for _, command := range f.Commands {
		harness.Eventually(o.t, clustertest.Timeout, command, func() error {
			out := harness.Run(o.t, harness.Command{Program: "/bin/sh", Env: env,
				Args: []string{"-c", `cd "$DIR" && ` + command}})
			if strings.Contains(out.Stderr, "unhealthy cluster") { // peers must have been connected for five seconds
				return errors.New(out.Stderr)
			} else if out.Code != 0 {
				o.t.Fatalf("%s: %+v", command, out)
			}
			return nil
		})
	}
	return dir
}

// newCluster prepares a cluster whose leader survives the pauses of a busy machine.
func newCluster(t *testing.T, o clustertest.Options) *clustertest.Cluster {
	t.Helper()
	harness.TroupeOnly(t, "the findings depend on troupe's metrics")
	t.Parallel()
	o.Args = append([]string{"--election-timeout=2000", "--bcrypt-cost=4"}, o.Args...)
	return clustertest.New(t, o)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("no %q in:\n%s", part, text)
		}
	}
}
