//go:build slow

package continuousbackup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
)

// firstExpiring divides the lease IDs. Lower ones outlast the test. The others expire by themselves, and each holds one
// key that nothing else touches, so that its expiry makes exactly one revision.
const firstExpiring = 1_000_000

// state is what a member serves at one revision.
type state struct {
	revision int64
	// facts has a line for each key, lease, user and role, for the authentication status, and for HashKV.
	facts map[string]string
	// expiring lists the expiring leases that hold a key.
	expiring []int64
}

func leaseFact(id int64) string { return fmt.Sprint("lease ", id) }

func currentRevision(ctx context.Context, api clustertest.API) (int64, error) {
	r, err := api.Range(ctx, &pb.RangeRequest{Key: []byte("none")})
	return r.GetHeader().GetRevision(), err
}

// observe returns the member's current state. Only the expiry of leases may change it meanwhile.
func observe(t *testing.T, m *clustertest.Member) (s state) {
	t.Helper()
	clustertest.Retry(t, "observe "+m.String(), func(ctx context.Context) error {
		revision, err := currentRevision(ctx, m.API)
		if err != nil {
			return err
		}
		if s, err = readState(ctx, m.API, revision); err != nil {
			return err
		}
		if after, err := currentRevision(ctx, m.API); err != nil || after != revision {
			return errors.Join(err, fmt.Errorf("the revision went from %d to %d", revision, after))
		}
		return nil
	})
	return s
}

// requireState compares a member that was started on restored data with the original.
func requireState(t *testing.T, m *clustertest.Member, want state) {
	t.Helper()
	var got state
	var now int64
	clustertest.Retry(t, "read "+m.String(), func(ctx context.Context) (err error) {
		if now, err = currentRevision(ctx, m.API); err != nil {
			return err
		}
		if got, err = readState(ctx, m.API, min(now, want.revision)); err != nil {
			return err
		}
		if after, err := currentRevision(ctx, m.API); err != nil || after != now {
			return errors.Join(err, fmt.Errorf("the revision went from %d to %d", now, after))
		}
		return nil
	})
	// On a slow machine, leases expire in the restored member before it has been read. Each explains one revision.
	for _, id := range got.expiring {
		if _, listed := got.facts[leaseFact(id)]; !listed && now > want.revision {
			got.facts[leaseFact(id)] = "expiring"
			now--
		}
	}
	if now != want.revision {
		t.Errorf("%s is at revision %d, want %d", m, now, want.revision)
	}
	names := maps.Clone(want.facts)
	maps.Copy(names, got.facts)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if got.facts[name] != want.facts[name] {
			t.Errorf("%s: %s has %q, the original had %q", name, m, got.facts[name], want.facts[name])
		}
	}
}

// readState reads the keys and HashKV at a revision, and the current leases, users and roles.
func readState(ctx context.Context, api clustertest.API, revision int64) (state, error) {
	s := state{revision: revision, facts: map[string]string{}}
	keys, err := api.Range(ctx, &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Revision: revision})
	if err != nil {
		return s, err
	}
	for _, kv := range keys.Kvs {
		s.facts["key "+string(kv.Key)] = fmt.Sprintf("%s, created %d, modified %d, version %d, lease %d",
			kv.Value, kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease)
		if kv.Lease >= firstExpiring {
			s.expiring = append(s.expiring, kv.Lease)
		}
	}
	hash, err := api.HashKV(ctx, &pb.HashKVRequest{Revision: revision})
	if err != nil {
		return s, err
	}
	s.facts["HashKV"] = fmt.Sprintf("%d, compacted at %d", hash.Hash, hash.CompactRevision)
	return s, errors.Join(s.readLeases(ctx, api), s.readUsers(ctx, api), s.readRoles(ctx, api))
}

func (s state) readLeases(ctx context.Context, api clustertest.API) error {
	list, err := api.LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
	for _, lease := range list.GetLeases() {
		if lease.ID >= firstExpiring {
			if !slices.Contains(s.expiring, lease.ID) {
				return fmt.Errorf("lease %d holds no key, so its expiry will not show in the revision", lease.ID)
			}
			s.facts[leaseFact(lease.ID)] = "expiring"
			continue
		}
		r, err := api.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: lease.ID})
		if err != nil {
			return err
		}
		s.facts[leaseFact(lease.ID)] = fmt.Sprint("granted for ", r.GrantedTTL)
	}
	return err
}

func (s state) readUsers(ctx context.Context, api clustertest.API) error {
	status, err := api.AuthStatus(ctx, &pb.AuthStatusRequest{})
	if err != nil {
		return err
	}
	s.facts["authentication"] = fmt.Sprint("enabled: ", status.Enabled)
	list, err := api.UserList(ctx, &pb.AuthUserListRequest{})
	for _, name := range list.GetUsers() {
		r, err := api.UserGet(ctx, &pb.AuthUserGetRequest{Name: name})
		if err != nil {
			return err
		}
		s.facts["user "+name] = fmt.Sprint(r.Roles)
	}
	s.facts["auth revision"] = fmt.Sprint(status.AuthRevision)
	return err
}

func (s state) readRoles(ctx context.Context, api clustertest.API) error {
	list, err := api.RoleList(ctx, &pb.AuthRoleListRequest{})
	for _, name := range list.GetRoles() {
		r, err := api.RoleGet(ctx, &pb.AuthRoleGetRequest{Role: name})
		if err != nil {
			return err
		}
		s.facts["role "+name] = fmt.Sprint(r.Perm)
	}
	return err
}
