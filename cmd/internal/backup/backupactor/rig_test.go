package backupactor

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/objectstore/storetest"
	"troupe/cmd/internal/backup/snapshotactor"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// history is the committed log of a cluster. The revision after an entry is its index.
type history struct {
	mu      sync.Mutex
	entries []*raftpb.Entry
	// ids is the last request ID. Two clusters differ in it.
	ids uint64
}

func newHistory(seed uint64) *history {
	h := &history{ids: seed << 32}
	h.commit(0)
	return h
}

// commit appends a put of that size, or for 0 a leader's empty entry.
func (h *history) commit(size int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	e := &raftpb.Entry{Index: new(uint64(len(h.entries) + 1)), Term: new(uint64(2))}
	if size > 0 {
		h.ids++
		e.Data, _ = protobuf.Marshal(&pb.InternalRaftRequest{Header: &pb.RequestHeader{ID: h.ids},
			Put: &pb.PutRequest{Key: []byte("k"), Value: make([]byte, size)}})
	}
	h.entries = append(h.entries, e)
}

func (h *history) last() proto.Index {
	h.mu.Lock()
	defer h.mu.Unlock()
	return proto.Index(len(h.entries))
}

// source is a member that has applied its cluster's whole history.
type source struct {
	*history
	// purged is the last entry that its WAL lacks, and retained the last argument of Retain.
	purged, retained proto.Index
	noQuorum, others bool
	policy           Policy
	copies           int
	diskFull         atomic.Bool
}

func (s *source) Ready() bool          { return true }
func (s *source) Alone() bool          { return !s.others }
func (s *source) DiskFull() bool       { return s.diskFull.Load() }
func (s *source) Policy() Policy       { return s.policy }
func (s *source) DatabaseBytes() int64 { return 0 }

func (s *source) Position() (proto.Index, proto.Revision) {
	last := s.last()
	return last, proto.Revision(last)
}

func (s *source) Linearize(context.Context) error {
	if s.noQuorum {
		return errors.New("no quorum")
	}
	return nil
}

func (s *source) Propose(ctx context.Context) error {
	err := s.Linearize(ctx)
	if err == nil {
		s.commit(1)
	}
	return err
}

func (s *source) Read(_ context.Context, after, through proto.Index) ([]*raftpb.Entry, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if after <= s.purged || through <= after {
		return nil, raftactor.ErrNotRetained
	}
	return s.entries[after:min(through, after+3)], nil
}

func (s *source) Retain(after proto.Index) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retained = after
}

func (s *source) Snapshot(context.Context) (snapshotactor.Snapshot, error) {
	if s.DiskFull() {
		return nil, errors.New("no space for a copy")
	}
	index := s.last()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.copies++
	return &copied{Reader: bytes.NewReader(databaseAt(index)), index: index, source: s}, nil
}

func databaseAt(index proto.Index) []byte { return fmt.Appendf(nil, "the database at %d", index) }

type copied struct {
	*bytes.Reader
	index  proto.Index
	source *source
	closed sync.Once
}

func (c *copied) Close() error {
	c.closed.Do(func() {
		c.source.mu.Lock()
		defer c.source.mu.Unlock()
		c.source.copies--
	})
	return nil
}

func (c *copied) Inspect() (info storeactor.DatabaseInfo, err error) {
	info.Index, info.Revision = c.index, proto.Revision(c.index)
	return info, nil
}

func testConfig(t *testing.T, store objectstore.Store, s *source, id proto.MemberID) Config {
	return Config{FlushInterval: 3 * time.Second, BaseInterval: time.Hour, Cluster: 0xc1, Member: id,
		Store: store, ChainList: snapshotfile.StateFile(filepath.Join(t.TempDir(), "chains")), Source: s, Log: zerolog.Nop(),
		MemoryFile: snapshotfile.StateFile(filepath.Join(t.TempDir(), "memory")),
		OriginFile: snapshotfile.StateFile(filepath.Join(t.TempDir(), "origin")), Metrics: prometheus.NewRegistry()}
}

// hooked is a store whose Create goes through a function.
type hooked struct {
	objectstore.Store
	create func(ctx context.Context, name string, store func() error) error
}

func (h hooked) Create(ctx context.Context, name string, data []byte) error {
	return h.create(ctx, name, func() error { return h.Store.Create(ctx, name, data) })
}

// mount is a store that can be replaced, and that holds at most room objects unless that is 0.
type mount struct {
	*storetest.Memory
	free int
}

func (m *mount) Create(ctx context.Context, name string, data []byte) error {
	if _, err := m.Read(ctx, name, 0); err != nil && m.free > 0 && len(m.Names()) >= m.free {
		return errors.New("the store is full")
	}
	return m.Memory.Create(ctx, name, data)
}

// namedKey is a public key with a fixed ID, for which nobody has the secret.
type namedKey rune

func (namedKey) Wrap([]byte) ([]*age.Stanza, error) { return []*age.Stanza{{Type: "test"}}, nil }

var errAway = errors.New("the store is away")

// readLog reads a chain from its first segment, checks it against a history, and returns its entries.
func readLog(t *testing.T, store objectstore.Store, head *continuous.Header, h *history) (entries []continuous.Entry) {
	t.Helper()
	a := continuous.Backup{Store: store}
	first, err := a.SegmentHeader(t.Context(), head.Chain(), 1)
	if err != nil {
		t.Fatal(err)
	}
	base := &continuous.Header{Name: first.Name, Series: first.Series,
		Base: &continuous.Base{At: continuous.RestorePoint{Index: first.Segment.After}}}
	for batch, err := range a.Segments(t.Context(), base, head.Segment.Number) {
		if err != nil {
			t.Fatal(err)
		}
		for e := range batch.Entries() {
			if e.GetIndex() > uint64(h.last()) || !bytes.Equal(e.Data, h.entries[e.GetIndex()-1].Data) {
				t.Fatalf("entry %d of %s is not the cluster's", e.GetIndex(), batch.Name)
			}
			entries = append(entries, e)
		}
		if end := batch.Segment.End; proto.Index(end.Revision) != end.Index {
			t.Fatalf("%s ends with %+v", batch.Name, end)
		}
	}
	return entries
}
