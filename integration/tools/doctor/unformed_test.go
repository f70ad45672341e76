//go:build slow

package doctor

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// initializedCluster is a cluster from troupectl init, whose files a test spoils.
type initializedCluster struct {
	t   *testing.T
	dir string
}

func newInitializedCluster(t *testing.T) initializedCluster {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd answers nothing before its first quorum")
	t.Parallel()
	f := initializedCluster{t, t.TempDir()}
	base := harness.FreePorts(t, 6)
	args := []string{"init", "--local", "--dir", f.dir}
	for i := range 3 {
		args = append(args, fmt.Sprintf("m%d=127.0.0.1:%d", i+1, base+2*i))
	}
	contains(t, harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: args}).Stdout, "Wrote")
	return f
}

// start starts a member after replacing a pattern, unless that is empty, in its configuration.
func (f initializedCluster) start(name, pattern, replacement string) {
	path := filepath.Join(f.dir, "members", name, "troupe.yaml")
	text, err := os.ReadFile(path)
	must(f.t, err)
	must(f.t, os.WriteFile(path, regexp.MustCompile(pattern).ReplaceAll(text, []byte(replacement)), 0o600))
	must(f.t, harness.New(f.t, harness.Options{NoFlags: true, Args: []string{"--config-file", path}}).Launch())
}

// says waits until doctor's report matches all patterns.
func (f initializedCluster) says(patterns ...string) (out harness.Output) {
	f.t.Helper()
	// Each call to a member without a quorum takes the whole dial timeout.
	args := slices.Concat([]string{"-c", `. "$0"/admin.env; exec "$@"`, f.dir, harness.TroupeCtlPath(f.t), "doctor"},
		lenient, []string{"--dial-timeout=2s", "--sample=1s"})
	harness.Eventually(f.t, clustertest.Timeout, "doctor's report", func() error {
		out = harness.Run(f.t, harness.Command{Program: "/bin/sh", Args: args})
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).MatchString(out.Stdout) {
				return fmt.Errorf("nothing matches %s in %+v", pattern, out)
			}
		}
		return nil
	})
	return out
}

func TestDoctor_SaysWhyAClusterNeverFormed(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	for name, c := range map[string]struct{ pattern, replacement, want string }{
		"name":  {"peer-transport-security:", "$0\n  allowed-cn: [member]", "m2: rejects .* by the rule allowed-cn"},
		"CA":    {"peer-ca.crt", "ca.crt", "m2: rejects .* by the rule trusted-ca"},
		"list":  {`,m3=[^"]*`, "", `--initial-cluster differs: m1=\S+,m3=\S+ on m1; m1=\S+ on m2`},
		"token": {`token: "`, "${0}other", "--initial-cluster-token differs between m1 and m2"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newInitializedCluster(t)
			f.start("m1", "", "")
			f.start("m2", c.pattern, c.replacement)
			out := f.says("has never formed", c.want, `m3: its peer port \S+ is closed, as seen from m1`)
			if out.Code != 1 || regexp.MustCompile(`Step 1|recovery|data verify|member remove`).MatchString(out.Stdout) {
				t.Errorf("want exit code 1 and no advice on recovery: %+v", out)
			}
		})
	}
}

func TestDoctor_FindsTheOneMemberWithAnotherToken(t *testing.T) {
	f := newInitializedCluster(t)
	f.start("m1", "", "")
	f.start("m2", "", "")
	f.start("m3", `token: "`, "${0}other")
	if out := f.says("m3: its address leads to another cluster"); strings.Contains(out.Stdout, "never formed") {
		t.Error("m1 and m2 have formed the cluster")
	}
}

func TestDoctor_NotesAPeerPortThatAdmitsClients(t *testing.T) {
	f := newInitializedCluster(t)
	var both []byte
	for _, name := range []string{"ca.crt", "peer-ca.crt"} {
		certificate, err := os.ReadFile(filepath.Join(f.dir, "ca", name))
		must(t, err)
		both = append(both, certificate...)
	}
	must(t, os.WriteFile(filepath.Join(f.dir, "members", "both.crt"), both, 0o600))
	f.start("m1", `peer-ca.crt"`, "../both.crt\"\n  allowed-cn: ['member:m2', 'member:m3']")
	f.start("m2", `peer-ca.crt"`, `../both.crt"`)
	f.start("m3", `peer-ca.crt"`, "../both.crt\"\n  allowed-cn: ['member:m1', 'member:m2']")
	if out := f.says("also opens the peer port of m2, where", "No check failed"); out.Code != 0 {
		t.Errorf("a note must not change the exit code: %+v", out)
	}
}

func TestDoctor_AccountsForADebugPort(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd has no debug port")
	t.Parallel()
	debug := "http://" + harness.FreeAddress(t)
	s := harness.Start(t, harness.Options{Args: []string{"--debug-listen-urls", debug}})
	run := func(args ...string) string {
		out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: args})
		return out.Stdout + out.Stderr
	}
	contains(t, run(slices.Concat([]string{"doctor", "--strict", "--endpoints", s.URL}, lenient)...),
		"not checked [load]", "incomplete checks", "--debug-endpoints")
	closed := "http://" + harness.FreeAddress(t)
	doctor := slices.Concat([]string{"doctor", "--endpoints", s.URL, "--debug-endpoints", closed}, lenient)
	contains(t, run(doctor...), "not checked [load]", closed)
	out := run(append(doctor, "--debug-endpoints", debug)...)
	if !regexp.MustCompile(`(?m)^passed: .*load`).MatchString(out) {
		t.Errorf("the load was not checked:\n%s", out)
	}
	harness.Eventually(t, clustertest.Timeout, "top names the kind of port", func() error {
		if out := run("top", "--once", "--endpoints", debug); !strings.Contains(out, "HTTP but not gRPC") {
			return fmt.Errorf("it says %s", out)
		}
		return nil
	})
}
