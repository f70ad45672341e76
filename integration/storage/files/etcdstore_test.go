//go:build compat

package files

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"troupe/integration/harness"
	"troupe/proto"
	"troupe/storeactor"
)

// runPeer runs one of etcd's tools, which must succeed, and returns its standard output.
func runPeer(t *testing.T, name, stdin string, args ...string) string {
	t.Helper()
	out := harness.Run(t, harness.Command{Program: harness.Peer(t, name), Args: args, Stdin: stdin})
	if out.Code != 0 {
		t.Fatalf("%s %q: exit code %d: %s%s", name, args, out.Code, out.Stdout, out.Stderr)
	}
	return out.Stdout
}

// realEtcd is one etcd process.
type realEtcd struct {
	*harness.Server
	t *testing.T
}

func startEtcd(t *testing.T) *realEtcd {
	t.Helper()
	return &realEtcd{Server: harness.Start(t, harness.Options{Kind: harness.Etcd}), t: t}
}

func (e *realEtcd) ctl(stdin string, args ...string) string {
	e.t.Helper()
	return runPeer(e.t, "etcdctl", stdin, append([]string{"--endpoints", e.URL, "--command-timeout", "1m"}, args...)...)
}

func (e *realEtcd) hash(rev proto.Revision) storeactor.HashResult {
	e.t.Helper()
	out := e.ctl("", "endpoint", "hashkv", "--rev", fmt.Sprint(rev), "-w", "json")
	var answers []struct {
		HashKV struct {
			Header          struct{ Revision int64 }
			Hash            uint32
			CompactRevision int64 `json:"compact_revision"`
			HashRevision    int64 `json:"hash_revision"`
		}
	}
	if err := json.Unmarshal([]byte(out), &answers); err != nil || len(answers) != 1 {
		e.t.Fatalf("%s: %v", out, err)
	}
	a := answers[0].HashKV
	return storeactor.HashResult{
		Hash: a.Hash, CompactRevision: proto.Revision(a.CompactRevision),
		HashRevision: proto.Revision(a.HashRevision), Revision: proto.Revision(a.Header.Revision),
	}
}

// work does random everyday work: puts, deletions, both in one transaction, re-creations, leases, and compactions, some
// exactly at a deletion. The last one commits everything before it to the file. It gives the compact revision.
func (e *realEtcd) work(seed uint64, n int) proto.Revision {
	r := rand.New(rand.NewPCG(seed, 3))
	keys := []string{"a", "b", "c", "d"}
	compacted := proto.Revision(0)
	compact := func(rev proto.Revision) {
		if rev > compacted {
			e.ctl("", "compact", fmt.Sprint(rev), "--physical")
			compacted = rev
		}
	}
	for i := range n {
		key := keys[r.IntN(len(keys))]
		switch kind := r.IntN(12); {
		case kind < 5:
			e.ctl("", "put", key, fmt.Sprint("value ", i))
		case kind < 8:
			e.ctl("", "del", key)
			if r.IntN(4) == 0 {
				compact(e.hash(0).Revision)
			}
		case kind < 10:
			other := keys[(strings.Index("abcd", key)+1)%len(keys)]
			e.ctl(fmt.Sprintf("\ndel %s\nput %s txn%d\n\n\n", key, other, i), "txn")
		case kind < 11:
			compact(e.hash(0).Revision - proto.Revision(r.IntN(3)))
		default:
			lease := strings.Fields(e.ctl("", "lease", "grant", "1000"))[1]
			e.ctl("", "put", key, "leased", "--lease", lease)
		}
	}
	e.ctl("", "put", "last", "1")
	e.ctl("", "del", "a")
	e.ctl("", "put", "b", "2")
	compact(e.hash(0).Revision - 1)
	e.ctl("", "put", "c", "3")
	e.ctl("", "put", "d", "4")
	for i := range 8 {
		e.ctl("", "put", keys[i%2], fmt.Sprint("late ", i))
	}
	e.ctl("", "del", "b")
	compact(e.hash(0).Revision - 9) // commits all that came before it
	return compacted
}

// TestStore_FilesOfEtcdAreRestoredAndHashedAsEtcdDoes kills a working etcd, restores its file and compares HashKV at
// every revision that is left: ours, the live etcd's, and etcdutl's over the file.
func TestStore_FilesOfEtcdAreRestoredAndHashedAsEtcdDoes(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { compareWithEtcd(t, seed) })
	}
}

func compareWithEtcd(t *testing.T, seed uint64) {
	e := startEtcd(t)
	compacted := e.work(seed, 40)
	live := map[proto.Revision]storeactor.HashResult{}
	for rev := e.hash(0).Revision; rev > compacted; rev-- {
		live[rev] = e.hash(rev)
	}
	e.Kill(t)
	path := filepath.Join(e.Dir, "member", "snap", "db")
	s := openStore(t, path)
	r := s.restored
	if r.Index == 0 || r.Term == 0 || r.Finished != compacted || r.Scheduled != compacted || r.ConfState == nil {
		t.Fatalf("restored %+v", r)
	}
	if m := r.Membership; len(m.Members) != 1 || m.Members[0].Name != "default" || m.ClusterVersion != "3.7.0" ||
		m.Members[0].ClientURLs[0] != e.URL {
		t.Fatalf("restored membership %+v", m)
	}
	state := s.State()
	if len(live) == 0 || state.Revision != compacted+proto.Revision(len(live)) {
		t.Fatalf("restored revision %d; etcd had %d revisions after %d", state.Revision, len(live), compacted)
	}
	t.Logf("index %d, revision %d, compacted %d, %d leases, %d hashes",
		r.Index, state.Revision, compacted, len(r.Leases), len(live))
	ours := map[proto.Revision]uint32{}
	for rev := compacted; rev <= state.Revision; rev++ {
		ours[rev] = s.hash(rev).Hash
		if l, ok := live[rev]; ok && (l.Hash != ours[rev] || l.CompactRevision != compacted) {
			t.Errorf("revision %d: ours %d, the live etcd's %+v", rev, ours[rev], l)
		}
	}
	s.close()
	compareWithEtcdutl(t, path, ours)
}

// compareWithEtcdutl compares hashes with etcdutl's over the same file.
func compareWithEtcdutl(t *testing.T, path string, ours map[proto.Revision]uint32) {
	t.Helper()
	for rev, want := range ours {
		if rev <= 0 {
			continue
		}
		out := runPeer(t, "etcdutl", "", "hashkv", path, "--rev", fmt.Sprint(rev))
		fields := strings.Split(strings.TrimSpace(out), ", ")
		if got, err := strconv.ParseUint(fields[0], 10, 32); err != nil || uint32(got) != want {
			t.Errorf("revision %d: ours %d, etcdutl says %s", rev, want, out)
		}
	}
}

func TestStore_ASnapshotOfEtcdIsInstalled(t *testing.T) {
	dir := t.TempDir()
	e, s := startEtcd(t), openStore(t, filepath.Join(dir, "db"))
	e.work(1, 20)
	path := filepath.Join(dir, "db.received")
	e.ctl("", "snapshot", "save", path)
	info, err := storeactor.InspectSnapshot(path)
	noError(t, err)
	noError(t, s.Install(&proto.Install{Index: info.Index, Term: info.Term, Path: path, Membership: info.Membership}))
	noError(t, s.WaitApplied(s.ctx, info.Index))
	if got, want := s.hash(0), e.hash(0); got != want || len(info.Membership.Members) != 1 {
		t.Errorf("hash %+v, etcd's %+v; members %v", got, want, info.Membership.Members)
	}
}
