//go:build slow

package oldetcd

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"troupe/integration/harness"
)

const (
	waitTimeout = 2 * time.Minute
	password    = "secret"
)

// state is what a member serves, a line for each item.
type state struct {
	Revision                            int64
	Keys, Leases, Users, Roles, Members []string
	Hash                                string
}

// asRoot calls f with a new client of root until it succeeds. An election may fail any call.
func asRoot(t *testing.T, s *harness.Server, what string, f func(context.Context, *clientv3.Client) error) {
	t.Helper()
	harness.Eventually(t, waitTimeout, what, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout/4)
		defer cancel()
		c, err := clientv3.New(clientv3.Config{
			Endpoints: []string{s.URL}, Username: "root", Password: password, Context: ctx, Logger: zap.NewNop(),
		})
		if err != nil {
			return err
		}
		defer c.Close()
		return f(ctx, c)
	})
}

func readState(t *testing.T, s *harness.Server) (got state) {
	t.Helper()
	asRoot(t, s, "reading the state", func(ctx context.Context, c *clientv3.Client) error {
		got = state{}
		for _, read := range []func(context.Context, *clientv3.Client) error{
			got.readKeys, got.readLeases, got.readUsers, got.readRoles, got.readMembers,
		} {
			if err := read(ctx, c); err != nil {
				return err
			}
		}
		hash, err := c.HashKV(ctx, s.URL, 0)
		if err == nil {
			got.Hash = fmt.Sprintf("%d, compacted at %d", hash.Hash, hash.CompactRevision)
		}
		return err
	})
	return got
}

func (s *state) readKeys(ctx context.Context, c *clientv3.Client) error {
	all, err := c.Get(ctx, "", clientv3.WithPrefix())
	if err != nil {
		return err
	}
	s.Revision = all.Header.Revision
	for _, kv := range all.Kvs {
		s.Keys = append(s.Keys, fmt.Sprintf("%s=%s created %d modified %d version %d lease %x", kv.Key, kv.Value,
			kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease))
	}
	return nil
}

func (s *state) readLeases(ctx context.Context, c *clientv3.Client) error {
	all, err := c.Leases(ctx)
	if err != nil {
		return err
	}
	for _, l := range all.Leases {
		lease, err := c.TimeToLive(ctx, l.ID, clientv3.WithAttachedKeys())
		if err != nil {
			return err
		}
		s.Leases = append(s.Leases, fmt.Sprintf("%x for %d s with %s", l.ID, lease.GrantedTTL, lease.Keys))
	}
	slices.Sort(s.Leases)
	return nil
}

func (s *state) readUsers(ctx context.Context, c *clientv3.Client) error {
	all, err := c.UserList(ctx)
	if err != nil {
		return err
	}
	for _, name := range all.Users {
		user, err := c.UserGet(ctx, name)
		if err != nil {
			return err
		}
		s.Users = append(s.Users, fmt.Sprint(name, " ", user.Roles))
	}
	return nil
}

func (s *state) readRoles(ctx context.Context, c *clientv3.Client) error {
	all, err := c.RoleList(ctx)
	if err != nil {
		return err
	}
	for _, name := range all.Roles {
		if name == "root" {
			continue // newer versions report a permission that is not stored
		}
		role, err := c.RoleGet(ctx, name)
		if err != nil {
			return err
		}
		for _, p := range role.Perm {
			name += fmt.Sprintf(" %v [%s, %s)", p.PermType, p.Key, p.RangeEnd)
		}
		s.Roles = append(s.Roles, name)
	}
	return nil
}

func (s *state) readMembers(ctx context.Context, c *clientv3.Client) error {
	all, err := c.MemberList(ctx)
	if err != nil {
		return err
	}
	for _, m := range all.Members {
		s.Members = append(s.Members, fmt.Sprintf("%x %q %s learner=%t", m.ID, m.Name, m.PeerURLs, m.IsLearner))
	}
	slices.Sort(s.Members)
	return nil
}
