package mvcc

import (
	"bytes"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/storeactor/internal/codec"
)

// AuthLoader is the type of storeactor.Config.LoadAuth.
type AuthLoader func([]proto.BucketWrite) (proto.AuthPolicy, error)

// readAuthRecords copies the three auth buckets, and checks that users and roles can be decoded.
func (r *Restored) readAuthRecords() error {
	for _, bucket := range []proto.Bucket{proto.BucketAuth, proto.BucketAuthRoles, proto.BucketAuthUsers} {
		err := r.each(bucket, func(key, value []byte) error {
			r.AuthRecords = append(r.AuthRecords, proto.BucketWrite{Bucket: bucket, Key: bytes.Clone(key),
				Value: bytes.Clone(value)})
			return checkAuthRecord(bucket, key, value)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func checkAuthRecord(bucket proto.Bucket, key, value []byte) error {
	var record interface {
		gproto.Message
		GetName() []byte
	}
	switch bucket {
	case proto.BucketAuthUsers:
		record = &authpb.User{}
	case proto.BucketAuthRoles:
		record = &authpb.Role{}
	default:
		return nil
	}
	if err := gproto.Unmarshal(value, record); err != nil {
		return err
	}
	if !bytes.Equal(record.GetName(), key) {
		return errors.New("the record holds another name") // not quoted: a damaged name may run into the password hash
	}
	return nil
}

// LoadAuth builds the policy from the restored records. Without a loader the machine has no policy.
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

// checkPermission checks an entry against the policy in force at its place in the log.
func (m *Machine) checkPermission(r *pb.InternalRaftRequest) error {
	if !m.authEnabled || m.auth == nil {
		return nil
	}
	who := proto.Identity{User: r.Header.GetUsername(), AuthRevision: r.Header.GetAuthRevision()}
	return m.auth.CheckEntry(who, r, &m.leases.leaseView)
}

// isAuthQuery reports whether r is one of the requests of the Auth service that etcd skips unless somebody waits.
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
	if result.Login = outcome.Login; result.Login != nil {
		m.out.Logins = append(m.out.Logins, *result.Login)
	}
	return result, nil
}
