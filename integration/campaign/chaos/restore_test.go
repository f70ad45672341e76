//go:build long

package chaos

import (
	"path/filepath"
	"strings"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// restoreInto replaces the cluster by one of another size from its backup, and injects faults that use snapshots.
func (r *run) restoreInto(size int) {
	r.revokeAll() // or an expiry could come between the hash and the backup
	lease, backup := r.grant(time.Hour), filepath.Join(r.t.TempDir(), "backup.db")
	want := r.Converge(r.t)
	r.troupectl("snapshot", "save", backup, "--endpoints", r.anyMember().URL, "--dial-timeout=1m")
	for _, m := range r.Members {
		m.Kill(r.t)
	}
	r.Cluster = clustertest.New(r.t, clustertest.Options{
		Kinds: clustertest.Of(size, harness.Troupe), Args: serverArgs(), Partitions: true, SlowDisks: true, SoundFiles: true,
	})
	for _, m := range r.Members {
		r.troupectl("snapshot", "restore", backup, "--data-dir", m.Dir, "--name", m.Name,
			"--initial-cluster", r.InitialCluster(), "--initial-advertise-peer-urls", m.PeerURL,
			"--initial-cluster-token=restored")
	}
	r.Start(r.t)
	if got := r.Converge(r.t); got != want || r.remaining(lease) <= 0 {
		r.t.Fatalf("restored %+v and a lease of %d s, want %+v and an hour", got, r.remaining(lease), want)
	}
	r.load = r.StartWorkload(r.t, *seed)
	r.inject("send snapshots to restored followers", func(r *run) { r.forceSnapshot(r.followers(), false) })
	r.inject("kill the restored leader", func(r *run) { r.kill(r.leaderSide()) })
	r.load.Check(r.t)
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
