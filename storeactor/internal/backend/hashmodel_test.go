//go:build compat

package backend

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"troupe/integration/harness"
	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/mvcc"
)

// runTool runs one of etcd's tools, which must succeed, and returns its standard output.
func runTool(t *testing.T, name, stdin string, args ...string) string {
	t.Helper()
	out := harness.Run(t, harness.Command{Program: harness.Peer(t, name), Args: args, Stdin: stdin})
	if out.Code != 0 {
		t.Fatalf("%s %q: exit code %d: %s%s", name, args, out.Code, out.Stdout, out.Stderr)
	}
	return out.Stdout
}

// checkHashes compares hashes with etcdutl's over the same file.
func checkHashes(t *testing.T, path string, ours map[proto.Revision]uint32) {
	t.Helper()
	for rev, want := range ours {
		if rev <= 0 {
			continue
		}
		out := runTool(t, "etcdutl", "", "hashkv", path, "--rev", fmt.Sprint(rev))
		fields := strings.Split(strings.TrimSpace(out), ", ")
		if got, err := strconv.ParseUint(fields[0], 10, 32); err != nil || uint32(got) != want {
			t.Errorf("revision %d: ours %d, etcdutl says %s", rev, want, out)
		}
	}
}

// TestPeers_EtcdsToolsReadWhatWeWrite writes histories through a backend and lets etcdutl and etcd-dump-db read the
// file.
func TestPeers_EtcdsToolsReadWhatWeWrite(t *testing.T) {
	for _, c := range []struct{ seed, entries int }{
		{0, 80}, {1, 80}, {2, 80},
		{149, 10}, {394, 10}, {1131, 10}, // a hash for which no key has a version to keep
	} {
		path := filepath.Join(t.TempDir(), "db")
		file, err := boltfile.Open(path, boltfile.Options{})
		if err != nil {
			t.Fatal(err)
		}
		h := newHistory(rand.New(rand.NewPCG(uint64(c.seed), 9)), c.entries)
		h.dropRecreations()
		writeHistory(t, file, h)
		r, err := mvcc.Restore(file, 0)
		if err != nil {
			t.Fatal(err)
		}
		last := h.at(proto.Index(len(h.steps)))
		if r.Index != proto.Index(len(h.steps)) || r.Finished != last.compacted {
			t.Fatalf("restored index %d, finished %d", r.Index, r.Finished)
		}
		r.View.Release()
		if err := file.Close(); err != nil {
			t.Fatal(err)
		}
		ours := map[proto.Revision]uint32{}
		for rev := max(last.compacted, 1); rev <= last.revision; rev++ {
			ours[rev] = h.wantHash(r.Index, rev)
		}
		checkHashes(t, path, ours)
		checkDump(t, path, r)
	}
}

func checkDump(t *testing.T, path string, r *mvcc.Restored) {
	t.Helper()
	dump := func(args ...string) string { return runTool(t, "etcd-dump-db", "", args...) }
	names := strings.Fields(dump("list-bucket", path))
	if len(names) != len(dbfile.Buckets) {
		t.Errorf("etcd-dump-db lists the buckets %q", names)
	}
	meta := dump("iterate-bucket", path, "meta", "--decode")
	for _, want := range []string{
		fmt.Sprintf(`key="consistent_index", value=%d`, r.Index), fmt.Sprintf(`key="term", value=%d`, r.Term),
		fmt.Sprintf(`key="finishedCompactRev", value={%d 0}`, r.Finished), `key="storageVersion", value="3.7.0"`,
	} {
		if !strings.Contains(meta, want) {
			t.Errorf("etcd-dump-db shows\n%swithout %s", meta, want)
		}
	}
}

// dropRecreations leaves out changes of a key that follow another one in the same revision: etcd loses a value that was
// created so in the compacted revision, which is the one listed difference.
func (h *history) dropRecreations() {
	seen := map[string]bool{}
	dropped := map[string]bool{}
	kept := h.records[:0]
	alive := map[string]bool{}
	for _, record := range h.records {
		id := fmt.Sprint(record.key, record.version.Main)
		if seen[id] || record.tombstone && !alive[record.key] {
			dropped[string(record.stored)] = true
			continue
		}
		seen[id] = true
		alive[record.key] = !record.tombstone
		record.replaced = 0
		for i := len(kept) - 1; i >= 0; i-- {
			if kept[i].key == record.key {
				kept[i].replaced = record.version.Main
				break
			}
		}
		kept = append(kept, record)
	}
	h.records = kept
	for _, step := range h.steps {
		batch := step.write.Batch[:0]
		for _, w := range step.write.Batch {
			if w.Bucket != proto.BucketKey || !dropped[string(w.Key)] {
				batch = append(batch, w)
			}
		}
		step.write.Batch = batch
	}
}
