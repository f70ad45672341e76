package clustersim

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/raft/v3/raftpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disktest"
	"troupe/storeactor"
)

const (
	// leaseTTLMin is the shortest TTL, in seconds, with the election timeout of a crash run.
	leaseTTLMin = 2
	// batchesMax is how many batches raft may hand to the store before the first of them is published.
	batchesMax = 4
)

func (m *member) databaseIndex() proto.Index { return must(m.database.Inspect()).Index }

// checkFiles reads what a crash has left. It opens a copy of the WAL, because opening repairs it.
func (p *process) checkFiles() error {
	w, applied, saved := p.w, proto.Index(len(p.w.log)-1), p.databaseIndex()
	if !must(raftactor.LogExists(p.disk, walDir)) {
		if applied > 0 || saved > 0 {
			return fmt.Errorf("the WAL is gone; the database is at %d, and %d was applied", saved, applied)
		}
		return nil
	}
	clone := disktest.New(1)
	copyTree(p.disk, clone, walDir)
	_, log, err := raftactor.OpenLog(clone, walDir, 0, raftactor.Memory{}, nil)
	if err != nil {
		return fmt.Errorf("the WAL does not open: %w", err)
	}
	start, commit := log.Start, proto.Index(log.HardState.GetCommit())
	if start.Index > saved || saved > commit || log.Last() < applied {
		return fmt.Errorf("the snapshot record is at %d, the database at %d, the commit index at %d and the last entry "+
			"at %d; %d was applied", start.Index, saved, commit, log.Last(), applied)
	}
	for i, want := range w.log[start.Index+1:] {
		got, request := log.Entries[i], &pb.InternalRaftRequest{}
		hasRequest := len(want.request) > 0 && got.GetType() == raftpb.EntryNormal
		if hasRequest {
			w.decode([][]byte{got.Data}, request)
		}
		if proto.Term(got.GetTerm()) != want.term || hasRequest && !bytes.Equal(must(gproto.Marshal(request)), want.request) {
			return fmt.Errorf("the WAL has another entry %d than was applied: term %d, %v", want.index, got.GetTerm(), request)
		}
	}
	if start.Index == 0 {
		return nil
	}
	w.count["snapshot record checked"]++
	for _, name := range must(raftactor.ListSnapFiles(p.disk, snapDir)) {
		file, _ := raftactor.ReadSnapFile(p.disk, snapDir+"/"+name) // etcd would skip a damaged one, too
		meta := file.GetMetadata()
		if proto.Index(meta.GetIndex()) == start.Index && proto.Term(meta.GetTerm()) == start.Term &&
			gproto.Equal(meta.GetConfState(), start.ConfState) {
			return nil
		}
	}
	return fmt.Errorf("the snapshot record at %d has no whole .snap file", start.Index)
}

// checkBatch requires that the store gets every entry once, and not too many batches at a time.
func (p *process) checkBatch(b *proto.Batch) {
	if p.troupe == nil || len(b.Commands) == 0 {
		return
	}
	published := p.troupe.Store.State().Applied
	p.batchEnds = slices.DeleteFunc(p.batchEnds, func(end proto.Index) bool { return end <= published })
	last := slices.Max(append(p.batchEnds, published))
	for _, c := range b.Commands {
		last++
		if c.Index != last || len(p.batchEnds) >= batchesMax {
			p.w.fail(logsMatch, "the store gets entry %d at index %d, after batches up to %v", c.Index, published, p.batchEnds)
		}
	}
	p.batchEnds = append(p.batchEnds, last)
}

// checkReady runs after every turn. Once raft calls itself ready, the member must have all that it had ever applied.
func (p *process) checkReady() {
	if p.ready || !p.troupe.Raft.Status().Ready {
		return
	}
	p.ready = true
	if applied := p.troupe.Store.State().Applied; applied < p.w.crashes.inherited {
		p.w.fail(writesLast, "ready at index %d, but an earlier process had applied %d", applied, p.w.crashes.inherited)
	}
	p.checkContents()
}

// checkContents compares all that a reader can see with the model: old revisions, events, leases and their keys.
func (p *process) checkContents() {
	w, view := p.w, p.troupe.Store.View()
	defer view.Release()
	m := w.log[view.State().Applied]
	oldest := max(m.compacted, 1)
	for _, revision := range []int64{oldest, oldest + w.random.Int64N(m.revision-oldest+1), m.revision} {
		then := slices.IndexFunc(w.log, func(e *entry) bool { return e.revision == revision })
		p.checkKeys(view, revision, w.log[then].keys)
	}
	stored, err := storedEvents(view, proto.Revision(oldest))
	var got []event
	for i, e := range stored {
		var kv mvccpb.KeyValue
		w.decode([][]byte{e.KeyValue}, &kv)
		got = append(got, w.eventOf(&kv, e.Kind == proto.EventDelete))
		sub := i - slices.IndexFunc(got, func(other event) bool { return other.modified == kv.ModRevision })
		if int64(e.Version.Main) != kv.ModRevision || int(e.Version.Sub) != sub || string(e.Key) != string(kv.Key) {
			w.fail(statesMatch, "event %v is stored as %q at %v", got[i], e.Key, e.Version)
		}
	}
	if want := m.eventsIn(unbounded, unbounded, oldest, m.revision); err != nil || !slices.Equal(got, want) {
		w.fail(statesMatch, "the events from revision %d are %v (%v), want %v", oldest, got, err, want)
	}
	for id, ttl := range m.leases {
		l, _ := view.State().Lease(proto.LeaseID(id))
		var slots []int
		for _, key := range view.State().LeaseKeys(proto.LeaseID(id)) {
			slots = append(slots, slotOf(key))
		}
		if l.TTL != max(ttl, leaseTTLMin) || !slices.Equal(slots, m.attached(id)) {
			w.fail(statesMatch, "lease %d has TTL %d and keys %v, want %d and %v", id, l.TTL, slots, ttl, m.attached(id))
		}
	}
}

// storedEvents reads all events from a revision on. The store returns a bounded number at a time.
func storedEvents(view *storeactor.View, from proto.Revision) (all []proto.Event, err error) {
	everything, last := storeactor.NewKeyRange(unbounded, unbounded), view.State().Revision
	for from <= last && err == nil {
		var page []proto.Event
		page, from, err = view.Events(everything, from, last, 1<<30)
		all = append(all, page...)
	}
	return all, err
}

// givesUpNeedlessly reports whether a single member has no reason for an error. Without this check, a timeout would
// hide that the member has lost a request.
func (p *process) givesUpNeedlessly(err error) bool {
	switch {
	case errors.Is(err, raftactor.ErrNoSpace):
		return !p.w.crashes.fills
	case isAny(err, outcomeUnknown), isAny(err, []error{raftactor.ErrNeverProposed, raftactor.ErrDiskStalled}):
		return !p.stopping
	}
	return false
}

// reusedLease is what a crash run knows about one lease ID.
type reusedLease struct {
	// since is the time of the last grant or renewal.
	since time.Duration
	// revokedLate is set if a client revoked the lease after its expiry. The member's own revocation may then be on its
	// way already, and ends the next lease with this ID, as in etcd.
	revokedLate bool
}

// checkExpiry sees each request that succeeds, and requires that the member revokes no lease before its time.
func (w *world) checkExpiry(c *proto.Command) {
	if grant := c.Request.LeaseGrant; grant != nil {
		w.crashes.leases[grant.ID].since = w.now()
	}
	id, p := c.Request.LeaseRevoke.GetID(), w.members[0].process
	if id == 0 {
		return
	}
	l, ttl := &w.crashes.leases[id], max(w.log[c.Index-1].leases[id], leaseTTLMin)
	expiry := max(l.since, p.electedAt) + time.Duration(ttl)*time.Second // an election renews all leases
	if c.Request.Header.GetUsername() != "" {
		l.revokedLate = w.now() >= expiry
		return
	}
	byThisProcess := p.electedAt != 0 && c.Term == p.led
	if byThisProcess && w.now() < expiry && !l.revokedLate {
		w.fail(leaseHolds, "lease %d ended %v before its time", id, expiry-w.now())
	}
	w.count["lease expired"]++
	l.revokedLate = false
}
