//go:build long

package doublefaults

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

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
	if out := r.shell(dir, first.Commands[0]); out.Code != 0 {
		r.t.Fatalf("%s: %+v", first.Commands[0], out)
	}
	i := slices.IndexFunc(r.Members, func(m *clustertest.Member) bool { return m.Name == first.flag("--name") })
	survivor := r.Members[i]
	must(r.t, os.Rename(filepath.Join(dir, first.flag("--data-dir")), survivor.Dir))
	if first.LossKnown && first.GivesUp == 0 {
		survivor.Start(r.t)
		r.load.Check(r.t)
		return recoveredAll
	}
	return r.checkLoss(survivor, first)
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

// checkLoss starts the result of a choice that may lose writes. An entry makes at most one revision.
func (r *round) checkLoss(survivor *clustertest.Member, c choice) outcome {
	r.load.Stop()
	survivor.Start(r.t)
	bump, err := strconv.ParseInt(c.flag("--bump-revision"), 10, 64)
	must(r.t, err)
	acknowledged, recovered := r.load.History.Revision(), int64(0)
	kv := pb.NewKVClient(r.load.History.Conn("operator", "recovered", unbumped{survivor.Conn(r.t), bump}))
	clustertest.Retry(r.t, "read the recovered keys", func(ctx context.Context) error {
		all, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte(clustertest.WorkloadPrefix),
			RangeEnd: []byte(clustertest.WorkloadPrefix + "\xff"), Serializable: true})
		recovered = all.GetHeader().GetRevision()
		return err
	})
	must(r.t, r.load.History.Check().Err())
	r.t.Logf("revision %d was acknowledged, and %d is recovered", acknowledged, recovered)
	if recovered < r.shared || c.LossKnown && acknowledged-recovered > c.GivesUp {
		r.t.Fatalf("more is lost than announced; all members had revision %d: %+v", r.shared, c)
	}
	clustertest.Retry(r.t, "write to the new cluster", func(ctx context.Context) error {
		_, err := survivor.API.Put(ctx, &pb.PutRequest{Key: []byte("recovered")})
		return err
	})
	if c.LossKnown {
		return recoveredLess
	}
	return recoveredUnsure
}

// unbumped answers a Range with the revision that the keys had before a restore has raised it.
type unbumped struct {
	*grpc.ClientConn
	bump int64
}

func (u unbumped) Invoke(ctx context.Context, method string, request, reply any, options ...grpc.CallOption) error {
	err := u.ClientConn.Invoke(ctx, method, request, reply, options...)
	if r, ok := reply.(*pb.RangeResponse); ok && err == nil {
		r.Header.Revision -= u.bump
	}
	return err
}
