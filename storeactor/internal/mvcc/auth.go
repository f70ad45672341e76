package mvcc

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor/internal/codec"
)

// AuthLoader is the type of storeactor.Config.LoadAuth.
type AuthLoader func([]proto.BucketWrite) (proto.AuthPolicy, error)

// LoadAuth builds the auth policy from the auth records that were read from the database. If load is nil, the machine
// has no policy.
func (m *Machine) LoadAuth(load AuthLoader, r *Restored) error {
	if load == nil {
		return nil
	}
	policy, err := load(r.AuthRecords)
	if err != nil {
		return fmt.Errorf("load users and roles: %w", err)
	}
	m.setAuth(policy)
	return nil
}

func (m *Machine) setAuth(policy proto.AuthPolicy) {
	m.auth, m.authEnabled, m.authRevision = policy, policy.Enabled(), policy.Revision()
}

// checkPermission checks an entry's request against the auth policy that is in force at the entry's position in the
// log.
func (m *Machine) checkPermission(r *pb.InternalRaftRequest) error {
	if !m.authEnabled || m.auth == nil {
		return nil
	}
	who := proto.Identity{User: r.Header.GetUsername(), AuthRevision: r.Header.GetAuthRevision()}
	return m.auth.CheckEntry(who, r, &m.leases.leaseView)
}

// isAuthQuery reports whether r is one of the read-only requests of the Auth service that etcd executes only on the
// member where the client is waiting.
func isAuthQuery(r *pb.InternalRaftRequest) bool {
	return r.AuthStatus != nil || r.AuthUserGet != nil || r.AuthRoleGet != nil
}

func isAuthEntry(r *pb.InternalRaftRequest) bool {
	return r.Authenticate != nil || isAuthQuery(r) || proto.RootOnlyEntry(r)
}

// applyAuth executes a request of the Auth service.
func (m *Machine) applyAuth(r *pb.InternalRaftRequest, index proto.Index) (*proto.Result, error) {
	outcome, err := m.auth.Apply(index, r)
	if err != nil {
		return nil, err
	}
	if outcome.Policy != m.auth {
		m.setAuth(outcome.Policy)
		m.out.AuthChanged = true
	}
	for _, w := range outcome.Writes {
		m.out.write(w)
	}
	result := codec.BytesResult(m.revision, outcome.Response)
	result.Login = outcome.Login
	if result.Login != nil {
		m.out.Logins = append(m.out.Logins, *result.Login)
	}
	return result, nil
}
