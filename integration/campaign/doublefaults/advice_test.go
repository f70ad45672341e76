//go:build long

package doublefaults

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// advice is a finding of doctor, or the output of `data verify`.
type advice struct {
	Check    string
	Commands []string
	Choices  []choice
}

type choice struct {
	Advice    string
	GivesUp   int64 `json:"gives_up"`
	LossKnown bool  `json:"loss_known"`
	Commands  []string
}

// flag returns the value of a flag in the choice's command, or "".
func (c choice) flag(name string) string {
	words := strings.Fields(c.Commands[0])
	if i := slices.Index(words, name); i >= 0 {
		return words[i+1]
	}
	return ""
}

// followAdvice acts as an operator for whom the missing members are gone for good.
func (r *round) followAdvice() outcome {
	dir := r.t.TempDir()
	a := r.askDoctor(dir)
	mayHaveGap := r.walMayHaveGap()
	copies := r.gatherCopies(dir)
	if len(a.Commands) > 0 { // it ranks the copies, and fails because one is damaged
		out := r.shell(dir, a.Commands[0]+" -w json")
		a = advice{}
		if err := json.Unmarshal([]byte(out.Stdout), &a); err != nil {
			r.t.Fatalf("%v: %+v", err, out)
		}
	}
	if len(a.Choices) == 0 || len(a.Choices[0].Commands) != 1 {
		r.t.Fatalf("the first advice is no command: %+v", a)
	}
	first := a.Choices[0]
	r.note(first.Advice)
	if first.LossKnown != (copies >= r.majority()) || first.GivesUp > 0 && !mayHaveGap {
		r.t.Errorf("%d directories are left, and a gap is possible: %v. The advice does not fit: %+v", copies, mayHaveGap,
			first)
	}
	if !first.LossKnown || first.GivesUp > 0 {
		return r.checkLoss(dir, first)
	}
	r.restore(dir, first)
	r.load.Check(r.t)
	return recoveredAll
}

// restore runs the command of a choice, and starts a member on the result.
func (r *round) restore(dir string, c choice) *clustertest.Member {
	if out := r.shell(dir, c.Commands[0]); out.Code != 0 {
		r.t.Fatalf("%s: %+v", c.Commands[0], out)
	}
	i := slices.IndexFunc(r.Members, func(m *clustertest.Member) bool { return m.Name == c.flag("--name") })
	survivor := r.Members[i]
	must(r.t, os.Rename(filepath.Join(dir, c.flag("--data-dir")), survivor.Dir))
	survivor.Start(r.t)
	return survivor
}

func (r *round) askDoctor(dir string) advice {
	var endpoints []string
	for _, m := range r.Members {
		endpoints = append(endpoints, m.URL)
		if m.Running() && m != r.damaged {
			clustertest.Retry(r.t, m.Name+" runs raft", func(ctx context.Context) error {
				_, err := gauge(ctx, m, walLastIndex)
				return err
			})
		}
	}
	out := r.shell(dir, "troupectl doctor -w json --sample 10ms --dial-timeout 2s --command-timeout 2s --endpoints "+
		strings.Join(endpoints, ","))
	var report struct{ Findings []advice }
	must(r.t, json.Unmarshal([]byte(out.Stdout), &report))
	i := slices.IndexFunc(report.Findings, func(a advice) bool { return len(a.Commands)+len(a.Choices) > 0 })
	if i < 0 || report.Findings[i].Check != "quorum" {
		r.t.Fatalf("doctor's first advice is not about the quorum: %+v", out)
	}
	return report.Findings[i]
}

// gatherCopies stops all members, and moves the directories that are left to where doctor wants them.
func (r *round) gatherCopies(dir string) (count int) {
	signal := syscall.SIGTERM
	if r.kills {
		signal = syscall.SIGKILL
	}
	for _, m := range r.Members {
		if m.Running() {
			m.ExpectWithdrawal(r.t)
			m.Signal(signal)
		}
	}
	must(r.t, os.Mkdir(filepath.Join(dir, "copies"), 0o700))
	for _, m := range r.Members {
		m.ExitCode(r.t)
		if _, err := os.Stat(m.Dir); err == nil {
			must(r.t, os.Rename(m.Dir, filepath.Join(dir, "copies", m.Name)))
			count++
		}
	}
	return count
}

// shell runs a command line in a directory, with troupectl alone on the path.
func (r *round) shell(dir, command string) harness.Output {
	path := r.t.TempDir()
	must(r.t, os.Symlink(harness.TroupeCtlPath(r.t), filepath.Join(path, "troupectl")))
	return harness.Run(r.t, harness.Command{Program: "/bin/sh", Env: []string{"DIR=" + dir, "PATH=" + path},
		Args: []string{"-c", `cd "$DIR" && ` + command}})
}
