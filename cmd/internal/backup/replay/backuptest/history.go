// Package backuptest builds archives for tests, without a member.
package backuptest

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"filippo.io/age"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/buildinfo"
	"troupe/proto"
	"troupe/raftactor"
)

const (
	// Cluster is the owner of the chains.
	Cluster = "c1"
	// LeaseTTLMin differs from the default, so that a replay must take it from the base.
	LeaseTTLMin = 5
	// Parts is how many parts each base has.
	Parts = 3
)

// Start is the time of the first entry. Each later one is a second after the last.
var Start = time.Date(2020, 1, 1, 12, 0, 0, 0, time.UTC)

// History applies requests to a state machine, and archives them as a writer does.
type History struct {
	// Chain is the name of the chain that is written.
	Chain string
	// Now is the time of the last entry.
	Now time.Time
	// Machine has applied all entries.
	Machine *replay.Store
	// Edit, if set, may change a header before it is sealed.
	Edit func(*continuous.Header)
	// Origin and Run are written into the segments. Without them, these are as version 0.2 wrote them.
	Origin *continuous.Origin
	Run    *continuous.RunHeader

	t        testing.TB
	store    objectstore.Store
	series   string
	builder  *continuous.Builder
	head     *continuous.Header // the last segment, or nil
	pending  []continuous.Entry
	backedUp proto.Index
}

// New begins a series in the chain with this number. The chain has no object until Segment or Base is called.
func New(t testing.TB, store objectstore.Store, chain int, recipients ...age.Recipient) *History {
	machine, err := replay.OpenStore(filepath.Join(t.TempDir(), "db"), replay.StoreOptions{LeaseTTLMin: LeaseTTLMin})
	h := &History{
		Chain: continuous.ChainName(Cluster, chain), Now: Start.Add(-time.Second), Machine: machine,
		t: t, store: store, series: fmt.Sprint("series", chain), builder: continuous.NewBuilder(recipients),
	}
	h.must(err)
	t.Cleanup(func() { h.must(machine.Close()) })
	h.Apply(nil)
	return h
}

func (h *History) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

// Put returns a request.
func Put(key, value string, lease int64) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: []byte(value), Lease: lease}}
}

// RestorePoint returns the moment after the last entry.
func (h *History) RestorePoint() continuous.RestorePoint {
	state := h.Machine.State()
	return continuous.RestorePoint{Index: state.Applied, Revision: state.Revision, Time: h.Now}
}

// Apply commits an entry for each request; nil is an empty entry.
func (h *History) Apply(requests ...*pb.InternalRaftRequest) continuous.RestorePoint {
	var entries []*raftpb.Entry
	for i, r := range requests {
		index := uint64(h.RestorePoint().Index) + uint64(i) + 1
		e := &raftpb.Entry{Index: &index, Term: new(uint64(1))}
		var err error
		if r != nil {
			r.ID = index
			e.Data, err = protobuf.Marshal(r)
			h.must(err)
		}
		entries = append(entries, e)
	}
	return h.commit(entries...)
}

// AddMember commits an entry that adds a voter.
func (h *History) AddMember(id uint64) {
	data, err := protobuf.Marshal(&raftpb.ConfChange{Type: raftpb.ConfChangeAddNode.Enum(), NodeId: &id,
		Context: fmt.Appendf(nil, `{"id":%d,"peerURLs":["http://m%[1]d.test:2380"]}`, id)})
	h.must(err)
	h.commit(&raftpb.Entry{Index: new(uint64(h.RestorePoint().Index) + 1), Term: new(uint64(1)),
		Type: raftpb.EntryConfChange.Enum(), Data: data})
}

func (h *History) commit(entries ...*raftpb.Entry) continuous.RestorePoint {
	batch := &proto.Batch{Membership: h.Machine.State().Membership}
	for _, e := range entries {
		command, membership, err := raftactor.ReplayEntry(e, batch.Membership, buildinfo.Compatible)
		h.must(err)
		batch.Commands, batch.Membership = append(batch.Commands, command), membership
		h.Now = h.Now.Add(time.Second)
		h.pending = append(h.pending, continuous.Entry{Entry: e, Time: h.Now})
	}
	_, err := h.Machine.Apply(h.t.Context(), batch)
	h.must(err)
	return h.RestorePoint()
}

// EncryptTo changes the keys for the objects that follow.
func (h *History) EncryptTo(recipients ...age.Recipient) {
	h.builder = continuous.NewBuilder(recipients)
}

// Replace changes the data with which the last entry will be archived.
func (h *History) Replace(data []byte) { h.pending[len(h.pending)-1].Data = data }

// Segment archives the entries since the last one.
func (h *History) Segment() *continuous.Header {
	for _, e := range h.pending {
		h.must(h.builder.Add(e))
	}
	end := h.RestorePoint()
	s := &continuous.Segment{Number: 1, After: h.backedUp, Last: end.Index, LastTerm: 1, End: end,
		LogBytes: h.builder.Len()}
	header := continuous.Header{Segment: s}
	s.Origin = h.Origin
	if h.Run != nil {
		s.Run = new(*h.Run)
	}
	if h.head != nil {
		header.Previous, s.Number = h.head.Checksum, h.head.Segment.Number+1
		s.LogBytes += h.head.Segment.LogBytes
	} else if h.backedUp > 0 {
		s.Gap = "the entries were lost"
	}
	header.Name = continuous.SegmentName(h.Chain, s.Number)
	h.head, h.pending, h.backedUp = h.create(header), nil, end.Index
	return h.head
}

// Base archives the database, and then a segment that reaches it. A chain's first base has a segment before it, too.
func (h *History) Base() *continuous.Header {
	if h.head == nil {
		h.Segment()
	}
	snapshot, err := h.Machine.Snapshot(h.t.Context())
	h.must(err)
	data, err := io.ReadAll(io.NewSectionReader(snapshot, 0, snapshot.Size()))
	h.must(errors.Join(err, snapshot.Close()))
	id, before := h.Now.Format("20060102T150405Z")+"-aaaaaaaaaa", h.head.Segment
	base := &continuous.Base{
		At: h.RestorePoint(), Bytes: int64(len(data)), LeaseTTLMin: LeaseTTLMin,
		Segment: before.Number, SegmentChecksum: h.head.Checksum, LogBytes: before.LogBytes,
	}
	previous := ""
	for part := range slices.Chunk(data, len(data)/Parts+1) {
		_, err := h.builder.Write(part)
		h.must(err)
		base.Parts++
		previous = h.create(continuous.Header{Name: continuous.PartName(h.Chain, id, base.Parts),
			Previous: previous}).Checksum
	}
	h.Segment()
	return h.create(continuous.Header{Name: continuous.BaseName(h.Chain, id), Previous: previous, Base: base})
}

// Restart ends the run with a segment, moves the clock, and begins a run with an empty entry. The new run names itself
// if the old one did.
func (h *History) Restart(clock time.Duration, unarchived ...*pb.InternalRaftRequest) {
	edit := h.Edit
	h.Edit = func(header *continuous.Header) { header.Segment.Final = true }
	first := h.Segment().Segment.Number + 1
	h.Edit, h.Now = edit, h.Now.Add(clock)
	if since := h.Apply(append(unarchived, nil)...); h.Run != nil {
		h.Run = &continuous.RunHeader{First: first, Since: since}
	}
	h.Segment()
}

// Gap loses the entries since the last segment, and continues the series in the next chain.
func (h *History) Gap() {
	_, number := continuous.ParseChainName(h.Chain)
	h.Chain, h.head, h.pending, h.backedUp = continuous.ChainName(Cluster, number+1), nil, nil, h.RestorePoint().Index
}

func (h *History) create(header continuous.Header) *continuous.Header {
	header.Series, header.Member = h.series, "1"
	if h.Edit != nil {
		h.Edit(&header)
	}
	object, err := h.builder.Seal(header)
	h.must(err)
	h.must(h.store.Create(h.t.Context(), header.Name, object.Data))
	return object.Header
}
