package storeactor

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"troupe/proto"
	"troupe/storeactor/internal/backend"
	"troupe/storeactor/internal/storetest"
)

func TestPeerSnapshot_HasItsOwnSlotsAndBlocksNothing(t *testing.T) {
	s := newLeader(t)
	s.send(nil, storetest.Record(proto.BucketMembers, "a", `{"id":10}`),
		storetest.Record(proto.BucketAuth, "authEnabled", "\x01"))
	storetest.NoError(t, s.WaitApplied(s.ctx, 101))
	for range SnapshotsOpenMax {
		backup, err := s.Snapshot(s.ctx)
		storetest.NoError(t, err)
		t.Cleanup(func() { storetest.NoError(t, backup.Close()) })
	}
	var unread []*PeerSnapshot
	for range backend.PeerSnapshotsMax {
		snapshot, err := s.PeerSnapshot(s.ctx)
		storetest.NoError(t, err)
		unread = append(unread, snapshot)
	}
	if _, err := s.PeerSnapshot(s.ctx); !errors.Is(err, ErrSnapshotsOpen) {
		t.Fatalf("a fifth snapshot: %v", err)
	}
	s.fill("later", 5, 1000)
	s.compactAll()
	storetest.NoError(t, s.Defragment(s.ctx))
	for _, snapshot := range unread {
		if in := s.save(snapshot); in.Index != 101 || in.Membership.Member(10) == nil || !snapshot.Info.AuthEnabled {
			t.Errorf("%+v", snapshot.Info)
		}
	}
	if in := s.snapshotFor(s); in.Index != s.index {
		t.Errorf("index %d, want %d", in.Index, s.index)
	}
}

func TestPeerSnapshot_SendingAndInspectingAllocateLittle(t *testing.T) {
	const mebibytes = 32
	s := newBoltStore(t, Config{})
	s.fill("a", mebibytes*16, 64<<10)
	s.sum()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	s.snapshotFor(s)
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > mebibytes<<20/10 {
		t.Errorf("%d bytes allocated for %d MiB", allocated, mebibytes)
	}
}

// sampleSnapshot returns a database with branch, leaf, overflow and inline pages.
func sampleSnapshot(t *testing.T) (path string, content []byte) {
	s := newLeader(t)
	s.fill("more", 30, 300)
	s.do(grantOf(1), storetest.PutOf("large", 20_000))
	path = s.snapshotFor(s).Path
	content, err := os.ReadFile(path)
	storetest.NoError(t, err)
	return path, content
}

func TestInspectSnapshot_RefusesBadFiles(t *testing.T) {
	path, good := sampleSnapshot(t)
	page := os.Getpagesize()
	for name, content := range map[string][]byte{
		"empty": {}, "garbage": bytes.Repeat([]byte("garbage"), 9000), "one page": good[:page],
		"half": good[:len(good)/2], "one byte short": good[:len(good)-1],
		"zeroed pages":   append(bytes.Clone(good[:2*page]), make([]byte, len(good))...),
		"missing bucket": bytes.ReplaceAll(good, []byte("lease"), []byte("leash")),
		"bad confState":  bytes.ReplaceAll(good, []byte(`{"voters"`), []byte(`["voters"`)),
		"bad record":     bytes.ReplaceAll(good, []byte("\x03new"), []byte("\x7fnew")),
	} {
		storetest.NoError(t, os.WriteFile(path, content, 0o600))
		if _, err := InspectSnapshot(path); !errors.Is(err, ErrFileDamaged) {
			t.Errorf("%s: %v", name, err)
		}
		if after, _ := os.ReadFile(path); !bytes.Equal(after, content) {
			t.Errorf("%s: the file was changed", name)
		}
	}
	if _, err := InspectSnapshot(filepath.Join(t.TempDir(), "none")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
}

// Whatever passes the inspection must be safe to open and restore.
func TestInspectSnapshot_SurvivesDamagedPages(t *testing.T) {
	path, good := sampleSnapshot(t)
	db, err := bbolt.Open(path, 0o600, nil) // stores a freelist, as offline tools do
	storetest.NoError(t, err)
	storetest.NoError(t, db.Close())
	_, err = InspectSnapshot(path)
	storetest.NoError(t, err)
	withFreelist, err := os.ReadFile(path)
	storetest.NoError(t, err)
	random, page, refused := rand.New(rand.NewPCG(1, 2)), os.Getpagesize(), 0
	const rounds = 600
	for i := range rounds {
		content := bytes.Clone([][]byte{good, withFreelist}[i%2])
		content[random.IntN(len(good)/page)*page+random.IntN(16<<random.IntN(7))] ^= 1 << random.IntN(8)
		storetest.NoError(t, os.Remove(path))
		storetest.NoError(t, os.WriteFile(path, content, 0o600))
		_, err := InspectSnapshot(path)
		if errors.Is(err, ErrFileDamaged) {
			refused++
			continue
		}
		storetest.NoError(t, err)
		file, err := OpenBoltFile(path, BoltOptions{NoSync: true, AddressBytes: 1 << 20})
		storetest.NoError(t, err)
		_, err = Restore(file, 0)
		storetest.NoError(t, errors.Join(err, file.Close()))
	}
	if refused < rounds/10 {
		t.Errorf("only %d of %d damaged files were refused", refused, rounds)
	}
}

func TestSnapshots_OfEveryKindLackDeletedValues(t *testing.T) {
	s, secret := newLeader(t), strings.Repeat("secret ", 10000)
	record := storetest.Record(proto.BucketAuthRoles, "role", secret)
	for _, w := range []proto.BucketWrite{record, {Bucket: record.Bucket, Key: record.Key, Delete: true}} {
		s.send(nil, w)
		storetest.NoError(t, s.WaitApplied(s.ctx, s.index))
		committed, err := s.StreamSnapshot(s.ctx)
		storetest.NoError(t, err)
		storetest.NoError(t, committed.Close())
	}
	hasSecret := func(r io.Reader) bool {
		content, err := io.ReadAll(r)
		storetest.NoError(t, err)
		return bytes.Contains(content, []byte("secret secret"))
	}
	own, err := os.ReadFile(s.path)
	if err != nil || !hasSecret(bytes.NewReader(own)) {
		t.Fatalf("the member's own file lacks the value: %v", err)
	}
	for name, open := range map[string]func(context.Context) (*Snapshot, error){
		"copied": s.Snapshot, "streamed": s.StreamSnapshot, "downloaded": s.DownloadSnapshot,
	} {
		snapshot, err := open(s.ctx)
		storetest.NoError(t, err)
		if hasSecret(io.NewSectionReader(snapshot, 0, snapshot.Size())) {
			t.Errorf("a %s snapshot has the value", name)
		}
		storetest.NoError(t, snapshot.Close())
	}
	forPeer, err := s.PeerSnapshot(s.ctx)
	storetest.NoError(t, err)
	if hasSecret(forPeer) {
		t.Error("a peer's snapshot has the value")
	}
}
