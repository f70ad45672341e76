package clustersim

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/authactor"
	"troupe/storeactor"
)

// The keys are "a" to "d": three registers, and the name of a lock. The lock's queue has a slot for each lease.
const (
	registerCount = 3
	lockSlot      = registerCount
	queueSlots    = lockSlot + 2
)

func keyOf(slot int) []byte {
	if slot > queueSlots {
		return fmt.Appendf(keyOf(lockSlot), "/%x", slot-queueSlots)
	}
	return []byte{byte('a' + slot)}
}

func slotOf(key []byte) int {
	if len(key) <= len("d/") {
		return int(key[0] - 'a')
	}
	lease, _ := strconv.ParseInt(string(key[len("d/"):]), 16, 64) // checkKeys notices a wrong key
	return queueSlot(lease)
}

func queueSlot(lease int64) int { return queueSlots + int(lease) }

// unbounded, as both ends of a range, selects every key.
var unbounded = []byte{0}

// inRange reports whether a slot's key lies in the range of a request.
func inRange(slot int, key, end []byte) bool {
	if len(end) == 0 {
		return slot == slotOf(key)
	}
	slot = min(slot, lockSlot) // the queue lies between "d" and "e"
	return bytes.Equal(end, unbounded) || slotOf(key) <= slot && slot < slotOf(end)
}

// record is a key's state; the zero value means that the key does not exist.
type record struct {
	value                             string
	created, modified, version, lease int64
}

func recordOf(kv *mvccpb.KeyValue) record {
	return record{string(kv.Value), kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease}
}

// keyspace has the keys that exist, by slot.
type keyspace map[int]record

// first returns the create revision of the first key in the lock's queue, or 0.
func (keys keyspace) first() (created int64) {
	for slot, k := range keys {
		if slot > queueSlots && (created == 0 || k.created < created) {
			created = k.created
		}
	}
	return created
}

// event is a change of a key. A deletion has only the modified revision.
type event struct {
	slot int
	record
}

// model is the reference state machine for the requests that the clients make. A copy is a snapshot: slices and maps
// are replaced or appended to, never changed.
type model struct {
	revision, compacted int64
	keys                keyspace
	leases              map[int64]int64 // the TTL that was asked for, by ID
	events              []event
	authEnabled         bool
	authRevision        uint64
	// hasRole has an entry for each user. Root's role is "root", that of the others is writerRole.
	hasRole    map[string]bool
	roleExists bool
}

const writerRole = "writer"

func newModel() model {
	return model{revision: 1, compacted: -1, keys: keyspace{}, leases: map[int64]int64{}, authRevision: 1,
		hasRole: map[string]bool{}}
}

// apply executes a request and returns the error that its client must get.
func (m *model) apply(r *pb.InternalRaftRequest) error {
	if err := m.authorize(r); err != nil {
		return err
	}
	var err error
	before := len(m.events)
	switch {
	case r.Put != nil:
		err = m.txn(&pb.TxnRequest{Success: []*pb.RequestOp{putOp(r.Put)}})
	case r.DeleteRange != nil:
		m.deleteRange(r.DeleteRange)
	case r.Txn != nil:
		err = m.txn(r.Txn)
	case r.LeaseGrant != nil && m.leases[r.LeaseGrant.ID] != 0:
		err = storeactor.ErrLeaseExists
	case r.LeaseGrant != nil:
		m.leases = maps.Clone(m.leases)
		m.leases[r.LeaseGrant.ID] = r.LeaseGrant.TTL
	case r.LeaseRevoke != nil:
		err = m.revoke(r.LeaseRevoke.ID)
	case r.Compaction != nil && r.Compaction.Revision <= m.compacted:
		err = storeactor.ErrCompacted
	case r.Compaction != nil && r.Compaction.Revision > m.revision:
		err = storeactor.ErrFutureRevision
	case r.Compaction != nil:
		m.compacted = r.Compaction.Revision
	default:
		err = m.applyAuth(r)
	}
	if len(m.events) > before {
		m.revision++
	}
	return err
}

func (m *model) put(r *pb.PutRequest) {
	slot := slotOf(r.Key)
	k := m.keys[slot]
	if k.version++; k.version == 1 {
		k.created = m.revision + 1
	}
	k.modified = m.revision + 1
	if !r.IgnoreValue {
		k.value = string(r.Value)
	}
	if !r.IgnoreLease {
		k.lease = r.Lease
	}
	m.keys = maps.Clone(m.keys)
	m.keys[slot] = k
	m.events = append(m.events, event{slot, k})
}

func (m *model) delete(slot int) {
	m.keys = maps.Clone(m.keys)
	delete(m.keys, slot)
	m.events = append(m.events, event{slot, record{modified: m.revision + 1}})
}

func (m *model) deleteRange(r *pb.DeleteRangeRequest) {
	for _, slot := range slices.Sorted(maps.Keys(m.keys)) {
		if inRange(slot, r.Key, r.RangeEnd) {
			m.delete(slot)
		}
	}
}

// holds evaluates a comparison for equality, or the one that asks whether a key is first in the lock's queue.
func (m *model) holds(c *pb.Compare) bool {
	switch k := m.keys[slotOf(c.Key)]; {
	case len(c.RangeEnd) > 0:
		return m.keys.first() > c.GetCreateRevision()
	case c.Target == pb.Compare_VERSION:
		return k.version == c.GetVersion()
	case c.Target == pb.Compare_CREATE:
		return k.created == c.GetCreateRevision()
	case c.Target == pb.Compare_MOD:
		return k.modified == c.GetModRevision()
	default:
		return k.value == string(c.GetValue())
	}
}

// chosen returns the operations that a transaction executes, with those of nested ones in their places.
func (m *model) chosen(r *pb.TxnRequest) (ops []*pb.RequestOp) {
	branch := r.Success
	if slices.ContainsFunc(r.Compare, func(c *pb.Compare) bool { return !m.holds(c) }) {
		branch = r.Failure
	}
	for _, op := range branch {
		if nested := op.GetRequestTxn(); nested != nil {
			ops = append(ops, m.chosen(nested)...)
		} else {
			ops = append(ops, op)
		}
	}
	return ops
}

func (m *model) txn(r *pb.TxnRequest) error {
	ops := m.chosen(r)
	for _, op := range ops {
		if id := op.GetRequestPut().GetLease(); id != 0 && m.leases[id] == 0 {
			return storeactor.ErrLeaseNotFound
		}
	}
	for _, op := range ops {
		if put := op.GetRequestPut(); put != nil {
			m.put(put)
		} else if deletion := op.GetRequestDeleteRange(); deletion != nil {
			m.deleteRange(deletion)
		}
	}
	return nil
}

func (m *model) revoke(id int64) error {
	if m.leases[id] == 0 {
		return storeactor.ErrLeaseNotFound
	}
	m.leases = maps.Clone(m.leases)
	delete(m.leases, id)
	for _, slot := range m.attached(id) {
		m.delete(slot)
	}
	return nil
}

func (m *model) attached(lease int64) (slots []int) {
	for slot, k := range m.keys {
		if k.lease == lease {
			slots = append(slots, slot)
		}
	}
	slices.Sort(slots)
	return slots
}

// eventsIn returns the events of a range of keys, from one revision through another.
func (m *model) eventsIn(key, end []byte, from, through int64) (events []event) {
	for _, e := range m.events {
		if from <= e.modified && e.modified <= through && inRange(e.slot, key, end) {
			events = append(events, e)
		}
	}
	return events
}

func (m *model) authorize(r *pb.InternalRaftRequest) error {
	user := r.Header.GetUsername()
	if r.Put != nil || r.DeleteRange != nil || r.Txn != nil ||
		r.LeaseRevoke != nil && user != "root" && len(m.attached(r.LeaseRevoke.ID)) > 0 {
		return m.access(user, r.Header.GetAuthRevision())
	}
	return nil
}

// access decides whether a user may read and write the keys.
func (m *model) access(user string, authRevision uint64) error {
	switch {
	case !m.authEnabled:
	case user == "":
		return authactor.ErrUserEmpty
	case authRevision < m.authRevision:
		return authactor.ErrOldRevision
	case !m.hasRole[user]:
		return authactor.ErrPermissionDenied
	}
	return nil
}

func (m *model) applyAuth(r *pb.InternalRaftRequest) error {
	m.hasRole = maps.Clone(m.hasRole)
	switch {
	case r.AuthEnable != nil:
		m.authEnabled = true
		return nil
	case r.AuthDisable != nil && m.authEnabled:
		m.authEnabled = false
	case r.AuthUserAdd != nil:
		if _, exists := m.hasRole[r.AuthUserAdd.Name]; exists {
			return authactor.ErrUserExists
		}
		m.hasRole[r.AuthUserAdd.Name] = false
	case r.AuthRoleAdd != nil:
		if m.roleExists {
			return authactor.ErrRoleExists
		}
		m.roleExists = true
	case r.AuthUserGrantRole != nil && !m.hasRole[r.AuthUserGrantRole.User]:
		m.hasRole[r.AuthUserGrantRole.User] = true
	case r.AuthUserRevokeRole != nil:
		if !m.hasRole[r.AuthUserRevokeRole.Name] {
			return authactor.ErrRoleNotGranted
		}
		m.hasRole[r.AuthUserRevokeRole.Name] = false
	case r.AuthRoleGrantPermission == nil:
		return nil
	}
	m.authRevision++
	return nil
}
