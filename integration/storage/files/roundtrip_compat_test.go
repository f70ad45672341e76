//go:build compat

package files

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

// Other programs change the files without updating troupe's checksums. That must never look like damage, and must not
// leave the files unprotected once troupe has run on them again.
func TestRoundTrips_RaiseNoAlarmAndDamageIsSeenAfterwards(t *testing.T) {
	t.Parallel()
	for _, other := range []harness.Kind{harness.Etcd, harness.Etcd35, harness.LastRelease} {
		t.Run(other.String(), func(t *testing.T) {
			t.Parallel()
			if other == harness.LastRelease {
				harness.RequireLastRelease(t)
			}
			makeRoundTrips(t, other)
		})
	}
}

func makeRoundTrips(t *testing.T, other harness.Kind) {
	// The other program comes first, because etcd 3.5 runs only in a cluster that it has founded.
	args := append([]string{"--bcrypt-cost=4", "--heartbeat-interval=20", "--election-timeout=200"}, smallSnapshots...)
	r := &roundTrip{t: t, other: other}
	r.Server = harness.Start(t, harness.Options{Kind: other, Args: args, SoundFiles: true})
	r.write()
	r.Terminate(t)
	r.start(harness.Troupe)
	trips := []func(){r.onlyStart, r.writeAndCrash, r.defragment, r.restoreItsSnapshot}
	if other == harness.Etcd {
		trips = append(trips, r.defragmentWithEtcdutl, r.restoreWithEtcdutl)
	}
	for i, trip := range trips {
		t.Log("trip", i+1)
		r.write()
		trip()
		r.start(harness.Troupe)
		r.Kill(t)
		r.requireDamageIsSeen([]string{"leased", "permitted"}[i%2]) // a value, or a role's key
		r.start(harness.Troupe)
	}
}

// roundTrip is one data directory. Each trip begins with troupe running on it, and ends with nothing running.
type roundTrip struct {
	*harness.Server
	t       *testing.T
	other   harness.Kind
	chapter int
	// want is the contents after the last write.
	want string
}

func (r *roundTrip) onlyStart() {
	r.Terminate(r.t)
	r.start(r.other)
	r.Terminate(r.t)
}

func (r *roundTrip) writeAndCrash() {
	r.Kill(r.t)
	r.start(r.other)
	r.write()
	r.Kill(r.t)
}

// A defragmentation counts bbolt's transactions from the beginning again, so both programs come to similar numbers.
func (r *roundTrip) defragment() {
	r.MustCtl(r.t, "defrag", "--command-timeout=1m")
	r.Terminate(r.t)
	r.start(r.other)
	r.write()
	r.MustCtl(r.t, "defrag", "--command-timeout=1m")
	r.Terminate(r.t)
}

func (r *roundTrip) restoreItsSnapshot() {
	r.Terminate(r.t)
	r.start(r.other)
	r.write()
	r.restoreWith(harness.TroupeCtlPath(r.t))
}

func (r *roundTrip) defragmentWithEtcdutl() {
	r.Terminate(r.t)
	r.run(harness.Peer(r.t, "etcdutl"), "defrag", "--data-dir", r.Dir)
}

func (r *roundTrip) restoreWithEtcdutl() { r.restoreWith(harness.Peer(r.t, "etcdutl")) }

// restoreWith replaces the directory by a restore of the running server's snapshot.
func (r *roundTrip) restoreWith(program string) {
	file := filepath.Join(r.t.TempDir(), "snapshot.db")
	r.MustCtl(r.t, "snapshot", "save", "--dial-timeout=1m", file)
	r.Terminate(r.t)
	r.must(os.RemoveAll(r.Dir))
	r.run(program, "snapshot", "restore", file, "--data-dir", r.Dir, "--bump-revision=0",
		"--initial-cluster", "default="+r.PeerURL, "--initial-advertise-peer-urls", r.PeerURL)
}

func (r *roundTrip) start(kind harness.Kind) {
	r.t.Helper()
	if kind == harness.Troupe {
		r.run(harness.TroupeCtlPath(r.t), "data", "verify", r.Dir)
	}
	r.UseKind(r.t, kind)
	r.Start(r.t)
	sameAccount(r.t, "after the last write", r.want, kind.String(), r.contents())
}

// write changes keys, leases, users and roles, and compacts.
func (r *roundTrip) write() {
	r.chapter++
	writeHistory(r.t, r.Conn(r.t), r.chapter)
	ctx := harness.Context(r.t, limit)
	client := r.Client(r.t)
	defer client.Close()
	name := fmt.Sprint("chapter-", r.chapter)
	put, err := client.Put(ctx, name, "")
	r.must(err)
	_, err = client.Compact(ctx, put.Header.Revision-8, clientv3.WithCompactPhysical()) // an account lists each revision
	r.must(err)
	_, err = client.RoleAdd(ctx, name)
	r.must(err)
	_, err = client.RoleGrantPermission(ctx, name, "permitted", "", clientv3.PermissionType(clientv3.PermRead))
	r.must(err)
	_, err = client.UserAdd(ctx, name, "password")
	r.must(err)
	_, err = client.UserGrantRole(ctx, name, name)
	r.must(err)
	if r.chapter > 1 {
		_, err = client.RoleDelete(ctx, fmt.Sprint("chapter-", r.chapter-1)) // which also changes its user
		r.must(err)
	}
	r.want = r.contents()
}

// contents is the account with the users' roles, and without the lines that have IDs, which a restore may change.
func (r *roundTrip) contents() string {
	lines := strings.Split(account(r.t, r.Server), "\n")[2:]
	client := r.Client(r.t)
	defer client.Close()
	for chapter := 1; chapter <= r.chapter; chapter++ {
		user, err := client.UserGet(harness.Context(r.t, limit), fmt.Sprint("chapter-", chapter))
		r.must(err)
		lines = append(lines, fmt.Sprint("user ", chapter, " has ", user.Roles))
	}
	return strings.Join(lines, "\n")
}

// requireDamageIsSeen flips a bit wherever the database holds the text, requires a refusal, and undoes the damage.
func (r *roundTrip) requireDamageIsSeen(text string) {
	r.t.Helper()
	path := filepath.Join(r.Dir, "member/snap/db")
	sound, err := os.ReadFile(path)
	r.must(err)
	flipped := []byte(text)
	flipped[len(flipped)-1] ^= 1
	r.must(os.WriteFile(path, bytes.ReplaceAll(sound, []byte(text), flipped), 0o600))
	s := harness.New(r.t, harness.Options{Dir: r.Dir})
	if s.Run() == nil || len(s.DamageReports()) == 0 {
		r.t.Fatalf("troupe does not report that %q has become %q", text, flipped)
	}
	r.must(os.WriteFile(path, sound, 0o600))
}

func (r *roundTrip) run(program string, args ...string) {
	r.t.Helper()
	out := harness.Run(r.t, harness.Command{Program: program, Args: args})
	if out.Code != 0 {
		r.t.Fatalf("%s %q: %+v", program, args, out)
	}
}

func (r *roundTrip) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}
