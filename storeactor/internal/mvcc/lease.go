package mvcc

import (
	"encoding/binary"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/proto/etcdversion"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/keytree"
	"troupe/storeactor/internal/schema"
)

// leaseTable is the store's own lease table: which leases exist and which keys are attached to them. A key is
// attached to at most one, the lease of its newest value; so the index knows from which lease to detach. Both trees
// copy on write.
//
// It has no clock: when a lease runs out is the lease actor's affair, and it ends here by a revocation through the
// log.
type leaseTable struct {
	leaseView
	published leaseView
	dirty     bool
	ends      leaseEnds
	buffer    []byte // for attachment
}

func newLeaseTable() leaseTable {
	return leaseTable{dirty: true, ends: newLeaseEnds(),
		table: newSortedSet(func(a, b proto.Lease) bool { return a.ID < b.ID }),
		keys:  keytree.New[keytree.NoRef]()}
}

// publish gives what the next state shows, the same as before when nothing changed.
func (t *leaseTable) publish() leaseView {
	if t.dirty {
		t.published = leaseView{table: t.table.clone(), keys: t.keys.Copy()}
		t.dirty = false
	}
	return t.published
}

// move attaches a key to a lease and detaches it from the one before; 0 is none. An unknown lease is not attached to:
// that can only come from a file whose leases were lost.
func (t *leaseTable) move(key []byte, from, to proto.LeaseID) {
	if from == to {
		return
	}
	if from != 0 {
		t.keys.Delete(t.attachment(from, key))
		t.ends.detach(from, key)
		t.dirty = true
	}
	if to != 0 {
		if _, ok := t.lease(to); ok {
			t.keys.Set(t.attachment(to, key), nil, keytree.NoRef{})
			t.ends.attach(to, key)
			t.dirty = true
		}
	}
}

// attachment returns the element of keys for a key on a lease. It is valid until the next call.
func (t *leaseTable) attachment(id proto.LeaseID, key []byte) []byte {
	t.buffer = append(binary.BigEndian.AppendUint64(t.buffer[:0], uint64(id)), key...)
	return t.buffer
}

// LeaseKeyCount counts the keys attached to the lease, up to `most`.
func (s *State) LeaseKeyCount(id proto.LeaseID, most int) int {
	return min(s.leases.keyCount(id), most)
}

func leaseKey(id proto.LeaseID) []byte { return binary.BigEndian.AppendUint64(nil, uint64(id)) }

// leaseGrant executes a grant. A TTL below the minimum is raised to it; the minimum depends on this member's timing
// flags, as in etcd, so all members must have the same.
func (m *Machine) leaseGrant(r *pb.LeaseGrantRequest) (*proto.Result, error) {
	id := proto.LeaseID(r.ID)
	if id == 0 {
		return nil, schema.ErrLeaseNotFound
	}
	if r.TTL > LeaseTTLMax {
		return nil, schema.ErrLeaseTTLTooLarge
	}
	if _, ok := m.leases.lease(id); ok {
		return nil, schema.ErrLeaseExists
	}
	l := proto.Lease{ID: id, TTL: max(r.TTL, m.leaseTTLMin)}
	m.setLease(l, proto.LeaseGranted)
	m.out.put(proto.BucketLease, leaseKey(id), codec.LeaseRecord(l))
	return codec.GrantResult(m.revision, l), nil
}

// leaseRevoke executes a revocation: the attached keys are deleted in order in one revision, and the lease with them.
func (m *Machine) leaseRevoke(r *pb.LeaseRevokeRequest) (*proto.Result, error) {
	id := proto.LeaseID(r.ID)
	l, ok := m.leases.lease(id)
	if !ok {
		return nil, schema.ErrLeaseNotFound
	}
	m.deleteKeysOf(id)
	m.leases.table.Delete(l)
	m.leases.dirty = true
	m.out.Leases = append(m.out.Leases, proto.LeaseChange{Kind: proto.LeaseRevoked, Lease: l})
	m.out.delete(proto.BucketLease, leaseKey(id))
	return codec.BytesResult(m.revision, nil), nil
}

// deleteKeysOf deletes the keys attached to a lease, in order. All of them are alive, as a deletion detaches.
func (m *Machine) deleteKeysOf(id proto.LeaseID) {
	keys := m.leases.keyCount(id)
	w := m.begin(false)
	w.expectDeletions(keys)
	var b bulkDeletion
	for left := keys; left > 0; left -= bulkStepKeys {
		m.leases.visitKeys(id, nil, func(key []byte) bool {
			e := m.peek(key)
			if e == nil || !e.alive() {
				actors.Must(false, "lease %d has the key %q, which does not exist", id, key)
			}
			return b.offer(e)
		})
		w.deleteOffered(&b)
	}
	m.out.Tally.Deletes += keys
	w.end()
}

// leaseCheckpoint sets what remains of leases; unknown ones are ignored. It is stored from cluster version 3.6 on.
// A reset is always stored: etcd 3.5 may have stored a shorter time, which would end a renewed lease early.
func (m *Machine) leaseCheckpoint(r *pb.LeaseCheckpointRequest) (*proto.Result, error) {
	stored := etcdversion.V35.Less(etcdversion.Of(m.clusterVersion))
	for _, c := range r.Checkpoints {
		l, ok := m.leases.lease(proto.LeaseID(c.ID))
		if !ok {
			continue
		}
		l.Remaining = c.Remaining_TTL
		m.setLease(l, proto.LeaseCheckpointed)
		if stored || l.Remaining == 0 {
			m.out.put(proto.BucketLease, leaseKey(l.ID), codec.LeaseRecord(l))
		}
	}
	return codec.BytesResult(m.revision, nil), nil
}

func (m *Machine) setLease(l proto.Lease, kind proto.LeaseChangeKind) {
	m.leases.table.Set(l)
	m.leases.dirty = true
	m.out.Leases = append(m.out.Leases, proto.LeaseChange{Kind: kind, Lease: l})
}
