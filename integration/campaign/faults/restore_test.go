//go:build long

package faults

import (
	"path/filepath"
	"slices"
	"strings"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// restore replaces the cluster by one of the other size from its backup, and injects faults that use snapshots.
func (r *run) restore() {
	r.revokeAll() // or an expiry could come between the hash and the backup
	lease, backup := r.grant(time.Hour), filepath.Join(r.t.TempDir(), "backup.db")
	want := r.Converge(r.t)
	r.troupectl("snapshot", "save", backup, "--endpoints", pick(r.random, r.Members...).URL, "--dial-timeout=1m")
	r.kill(r.Members)
	r = newRun(r.t, plan{seed: r.seed, programs: clustertest.Of(3+5-len(r.Members), harness.Troupe), election: r.election,
		shortLog: true, episodes: slices.Concat(each("snapshot on followers"), each("kill the leader's side"))})
	for _, m := range r.Members {
		r.troupectl("snapshot", "restore", backup, "--data-dir", m.Dir, "--name", m.Name,
			"--initial-cluster", r.InitialCluster(), "--initial-advertise-peer-urls", m.PeerURL,
			"--initial-cluster-token=restored", "--bump-revision=0")
	}
	r.start()
	if got := r.Converge(r.t); got != want || r.remaining(lease) <= 0 {
		r.t.Fatalf("restored %+v and a lease of %d s, want %+v and an hour", got, r.remaining(lease), want)
	}
	r.startWorkload()
	for _, e := range r.episodes {
		r.play(e)
	}
	r.finishWorkload()
	for _, m := range r.Members {
		m.Kill(r.t)
		// It compares the voters of the member's snapshots with its members.
		if report := r.troupectl("data", "verify", m.Dir); !strings.Contains(report, "No damage found") {
			r.t.Error(report)
		}
	}
}

func (r *run) troupectl(args ...string) string {
	out := harness.Run(r.t, harness.Command{Program: harness.TroupeCtlPath(r.t), Args: args})
	if out.Code != 0 {
		r.t.Fatalf("troupectl %q: exit status %d\n%s%s", args, out.Code, out.Stdout, out.Stderr)
	}
	return out.Stdout
}
