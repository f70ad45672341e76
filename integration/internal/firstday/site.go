// Package firstday sets up and maintains a secure cluster by the steps that troupectl init and cert print. The tests
// in network namespaces and under systemd share it, and bring only their machines.
package firstday

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"troupe/integration/harness"
)

const waitTimeout = 2 * time.Minute

// Machine has troupe installed, and an interface eth0 in a /24 network that the test can reach.
type Machine struct {
	IP string
	// Command prepares a program to run in root's home directory.
	Command func(ctx context.Context, args ...string) *exec.Cmd
}

// prelude stands in for ssh and scp, which work in outbox/HOST. follow carries that to the host's home directory.
const prelude = `ssh() (mkdir -p "outbox/$1"; cd "outbox/$1"; "${@:2}")
scp() { local to=${!#}; cp "${@:1:$#-1}" "outbox/${to%%:*}/${to#*:}"; }
`

var (
	printedStep = regexp.MustCompile(`(?m)^Step \d+\. (?:On ([\w, ]+): )?.*\n((?:    .*\n)+)`)
	memberNames = []string{"m1", "m2", "m3", "m4"}
)

type site struct {
	t     *testing.T
	admin Machine
	// machines and hosts, which are the advertised addresses, are by member name.
	machines map[string]Machine
	hosts    map[string]string
	// typed counts the commands that follow has run, once for each machine.
	typed int
}

func (s *site) try(m Machine, script, input string) (string, error) {
	cmd := m.Command(harness.Context(s.t, waitTimeout), "bash", "-euc", prelude+script)
	var stderr bytes.Buffer
	cmd.Stdin = strings.NewReader(input)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("on %s: %s: %w\n%s%s", m.IP, script, err, out, &stderr)
	}
	return string(out), err
}

func (s *site) run(m Machine, script string) string {
	s.t.Helper()
	out, err := s.try(m, script, "")
	s.must(err)
	return out
}

// asRoot runs a script with the administrator's variables.
func (s *site) asRoot(script string) string {
	s.t.Helper()
	return s.run(s.admin, ". troupe-cluster/admin.env\n"+script)
}

// await repeats a script of the administrator until it succeeds.
func (s *site) await(script string) {
	s.t.Helper()
	harness.Eventually(s.t, waitTimeout, script, func() error {
		_, err := s.try(s.admin, ". troupe-cluster/admin.env; sleep 0.2\n"+script, "")
		return err
	})
}

// follow runs a command of the administrator, and then every command that it prints, where it says.
func (s *site) follow(command string) {
	s.t.Helper()
	printed := s.run(s.admin, command)
	s.t.Logf("$ %s\n%s", command, printed)
	s.typed++
	s.followSteps(printed)
}

func (s *site) followSteps(printed string) {
	s.t.Helper()
	for _, step := range printedStep.FindAllStringSubmatch(printed, -1) {
		s.typed += strings.Count(step[2], "\n") * len(strings.Split(step[1], ", "))
		// The shell would go on after a failure before &&.
		script := strings.ReplaceAll(step[2], "\n", " || exit\n")
		if step[1] == "" {
			s.runAsAdmin(script)
			continue
		}
		for name := range strings.SplitSeq(step[1], ", ") {
			if _, found := s.machines[name]; !found { // the steps say to skip a lost host
				continue
			}
			outbox := "outbox/" + s.hosts[name]
			files := s.run(s.admin, fmt.Sprintf("mkdir -p %s; tar -C %[1]s -c .; rm -r %[1]s", outbox))
			_, err := s.try(s.machines[name], "tar -x --no-overwrite-dir\n"+script, files)
			s.must(err)
		}
	}
}

// runAsAdmin repeats only a change of members, which is refused in a cluster's first five seconds.
func (s *site) runAsAdmin(script string) {
	s.t.Helper()
	harness.Eventually(s.t, waitTimeout, script, func() error {
		_, err := s.try(s.admin, script, "")
		if err != nil && !strings.Contains(err.Error(), "unhealthy cluster") {
			s.t.Fatal(err)
		}
		return err
	})
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) contains(text, want string) {
	s.t.Helper()
	if !strings.Contains(text, want) {
		s.t.Fatalf("no %q in:\n%s", want, text)
	}
}
