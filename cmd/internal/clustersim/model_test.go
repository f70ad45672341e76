package clustersim

import (
	"maps"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/authactor"
	"troupe/storeactor"
)

// The keys are "a" to "d": three registers and a lock.
const (
	registerCount = 3
	lockSlot      = registerCount
)

func keyOf(slot int) []byte { return []byte{byte('a' + slot)} }
func slotOf(key []byte) int { return int(key[0] - 'a') }

// record is a key's state; the zero value means that the key does not exist.
type record struct {
	value                             string
	created, modified, version, lease int64
}

func recordOf(kv *mvccpb.KeyValue) record {
	return record{string(kv.Value), kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease}
}

type keyspace [registerCount + 1]record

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
	leases              []int64
	events              []event
	authEnabled         bool
	authRevision        uint64
	// hasRole has an entry for each user. Root's role is "root", that of the others is writerRole.
	hasRole    map[string]bool
	roleExists bool
}

const writerRole = "writer"

// apply executes a request and returns the error that its client must get.
func (m *model) apply(r *pb.InternalRaftRequest) error {
	if err := m.authorize(r); err != nil {
		return err
	}
	var err error
	before := len(m.events)
	switch {
	case r.Put != nil:
		err = m.put(r.Put)
	case r.DeleteRange != nil:
		m.delete(slotOf(r.DeleteRange.Key))
	case r.Txn != nil:
		err = m.txn(r.Txn)
	case r.LeaseGrant != nil:
		m.leases = append(m.leases, r.LeaseGrant.ID)
	case r.LeaseRevoke != nil:
		err = m.revoke(r.LeaseRevoke.ID)
	case r.Compaction != nil && r.Compaction.Revision <= m.compacted:
		err = storeactor.ErrCompacted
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

func (m *model) put(r *pb.PutRequest) error {
	if r.Lease != 0 && !slices.Contains(m.leases, r.Lease) {
		return storeactor.ErrLeaseNotFound
	}
	k := &m.keys[slotOf(r.Key)]
	if k.version++; k.version == 1 {
		k.created = m.revision + 1
	}
	k.value, k.modified, k.lease = string(r.Value), m.revision+1, r.Lease
	m.events = append(m.events, event{slotOf(r.Key), *k})
	return nil
}

func (m *model) delete(slot int) {
	if m.keys[slot].version > 0 {
		m.keys[slot] = record{}
		m.events = append(m.events, event{slot, record{modified: m.revision + 1}})
	}
}

// txn executes a transaction made by compareAndPut.
func (m *model) txn(r *pb.TxnRequest) error {
	if c := r.Compare[0]; m.keys[slotOf(c.Key)].value != string(c.GetValue()) {
		return nil
	}
	for _, op := range r.Success {
		if err := m.put(op.GetRequestPut()); err != nil {
			return err
		}
	}
	return nil
}

func (m *model) revoke(id int64) error {
	i := slices.Index(m.leases, id)
	if i < 0 {
		return storeactor.ErrLeaseNotFound
	}
	m.leases = slices.Concat(m.leases[:i], m.leases[i+1:])
	if m.keys[lockSlot].lease == id {
		m.delete(lockSlot)
	}
	return nil
}

func (m *model) authorize(r *pb.InternalRaftRequest) error {
	user := r.Header.GetUsername()
	if r.Put != nil || r.DeleteRange != nil || r.Txn != nil ||
		r.LeaseRevoke != nil && user != "root" && m.keys[lockSlot].lease == r.LeaseRevoke.ID {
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
