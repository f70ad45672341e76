//go:build long

package oldetcd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

// histories are the lives of the stored clusters, by the name of their fixture.
func histories() map[string]func(*oldCluster) {
	all := map[string]func(*oldCluster){
		"upgraded-to-3.5": func(c *oldCluster) { c.upgrade("3.5") },
		"upgraded-to-3.6": func(c *oldCluster) { c.upgrade("3.5", "3.6") },
		"3.4-restored": func(c *oldCluster) {
			c.begin("3.4", snapshots, "a")
			c.end((*harness.Server).Kill)
			must(c.t, os.RemoveAll(c.members[0].Dir))
			restore(c.t, filepath.Join(*programs, "etcdctl-3.4"), c.root, "b")
			c.members = []*harness.Server{c.member("b", "3.4")}
			startAll(c.t, c.members)
			c.write()
			c.end(terminate)
			c.want.Refusal = "the database lists other members"
		},
		"3.4-v2-keys-in-snapshot": func(c *oldCluster) { c.writeV2("3.4", snapshots, http.MethodPut) },
		"3.5-v2-keys-in-wal":      func(c *oldCluster) { c.writeV2("3.5", noSnapshots, http.MethodPut) },
		"3.5-v2-keys-deleted":     func(c *oldCluster) { c.writeV2("3.5", noSnapshots, http.MethodPut, http.MethodDelete) },
	}
	for _, version := range []string{"3.4", "3.5", "3.6"} {
		// The restart is the last thing in the WAL, and etcd 3.4's database does not count it as applied.
		all[version+"-young"] = func(c *oldCluster) {
			c.begin(version, noSnapshots, "a")
			terminate(c.members[0], c.t)
			startAll(c.t, c.members)
			c.end(terminate)
		}
		all[version+"-one-killed"] = func(c *oldCluster) {
			c.begin(version, snapshots, "a")
			c.end((*harness.Server).Kill)
		}
		all[version+"-three-stopped"] = func(c *oldCluster) {
			c.begin(version, snapshots, "a", "b", "c")
			c.changeMembers(version)
			c.write()
			c.end(terminate)
		}
		all[version+"-three-killed"] = func(c *oldCluster) {
			c.begin(version, snapshots, "a", "b", "c")
			c.changeMembers(version)
			c.end((*harness.Server).Kill)
		}
	}
	return all
}

const (
	snapshots   = "--snapshot-count=30"
	noSnapshots = "--snapshot-count=100000"
)

func terminate(s *harness.Server, t testing.TB) { s.Terminate(t) }

// oldCluster is a running cluster of etcd. Its first member is never removed.
type oldCluster struct {
	t       *testing.T
	root    string
	flags   []string
	members []*harness.Server
	rounds  int
	want    expected
}

func (c *oldCluster) member(name, version string, flags ...string) *harness.Server {
	s := newMember(c.t, c.root, name, slices.Concat(c.flags, flags,
		[]string{"--heartbeat-interval=200", "--election-timeout=2000"})...)
	use(c.t, s, version)
	return s
}

func initialCluster(names ...string) string {
	var all []string
	for _, name := range names {
		all = append(all, name+"="+peerURL(name))
	}
	return "--initial-cluster=" + strings.Join(all, ",")
}

// do makes the first member the leader, and calls it.
func (c *oldCluster) do(what string, f func(context.Context, *clientv3.Client) error) {
	c.t.Helper()
	// Followers do not forward every call over Unix sockets.
	asRoot(c.t, c.members[0], what, func(ctx context.Context, client *clientv3.Client) error {
		for _, s := range c.members {
			if status, err := client.Status(ctx, s.URL); err == nil && status.Leader == status.Header.MemberId {
				if s == c.members[0] {
					return f(ctx, client)
				}
				first, err := client.Status(ctx, c.members[0].URL)
				must(c.t, err)
				asRoot(c.t, s, "moving the leader", func(ctx context.Context, leader *clientv3.Client) error {
					_, err := leader.MoveLeader(ctx, first.Header.MemberId)
					return err
				})
			}
		}
		return errors.New("the first member does not lead")
	})
}

// begin starts a cluster, turns authentication on and writes.
func (c *oldCluster) begin(version, snapshotFlag string, names ...string) {
	c.flags = append(c.flags, snapshotFlag)
	for _, name := range names {
		c.members = append(c.members, c.member(name, version, initialCluster(names...)))
	}
	startAll(c.t, c.members)
	c.noteWriter()
	t, ctx, client := c.t, harness.Context(c.t, waitTimeout), c.members[0].Client(c.t)
	ok(client.UserAdd(ctx, "root", password))(t)
	ok(client.RoleAdd(ctx, "root"))(t)
	ok(client.UserGrantRole(ctx, "root", "root"))(t)
	ok(client.AuthEnable(ctx))(t)
	c.write()
}

func (c *oldCluster) noteWriter() {
	_, version := c.members[0].Page(c.t, "/version")
	c.want.Writers = append(c.want.Writers, strings.TrimSpace(version))
}

// write adds keys, a compaction, leases, users and a role. It ends with entries that change no key.
func (c *oldCluster) write() {
	c.rounds++
	t, name := c.t, fmt.Sprint("round", c.rounds)
	c.do("writing", func(_ context.Context, client *clientv3.Client) error {
		ctx := harness.Context(t, waitTimeout)
		for i := range 40 {
			put := ok(client.Put(ctx, fmt.Sprint("key", i%9), fmt.Sprint(name, "-", i)))(t)
			if i == 20 {
				ok(client.Compact(ctx, put.Header.Revision, clientv3.WithCompactPhysical()))(t)
			}
		}
		ok(client.Delete(ctx, "key3"))(t)
		for _, key := range []string{"kept", "revoked"} {
			lease := ok(client.Grant(ctx, 3600))(t).ID
			ok(client.Put(ctx, name+key, "leased", clientv3.WithLease(lease)))(t)
			if key == "revoked" {
				ok(client.Revoke(ctx, lease))(t)
			}
		}
		ok(client.RoleAdd(ctx, name))(t)
		ok(client.RoleGrantPermission(ctx, name, "key1", "key5", clientv3.PermissionType(clientv3.PermRead)))(t)
		ok(client.UserAdd(ctx, name, password))(t)
		ok(client.UserGrantRole(ctx, name, name))(t)
		ok(client.UserAddWithOptions(ctx, name+"-certificate", "", &clientv3.UserAddOptions{NoPassword: true}))(t)
		ok(client.Grant(ctx, 7200))(t)
		return nil
	})
}

// changeMembers promotes a learner d, removes c, adds and removes a voter, adds a learner that never starts, and gives
// d a second URL.
func (c *oldCluster) changeMembers(version string) {
	promoted := c.add("d", (*clientv3.Client).MemberAddAsLearner)
	d := c.member("d", version, initialCluster("a", "b", "c", "d"), "--initial-cluster-state=existing")
	d.Start(c.t)
	c.do("promoting", func(ctx context.Context, client *clientv3.Client) error {
		_, err := client.MemberPromote(ctx, promoted)
		return err
	})
	c.remove("c")
	c.members[2].Kill(c.t)
	must(c.t, os.RemoveAll(c.members[2].Dir))
	c.members[2] = d
	c.add("e", (*clientv3.Client).MemberAdd)
	c.remove("e")
	c.add("f", (*clientv3.Client).MemberAddAsLearner)
	c.do("updating", func(ctx context.Context, client *clientv3.Client) error {
		_, err := client.MemberUpdate(ctx, promoted, []string{peerURL("d"), peerURL("d2")})
		return err
	})
}

func (c *oldCluster) add(name string,
	call func(*clientv3.Client, context.Context, []string) (*clientv3.MemberAddResponse, error)) (id uint64) {
	c.do("adding "+name, func(ctx context.Context, client *clientv3.Client) error {
		added, err := call(client, ctx, []string{peerURL(name)})
		if err == nil {
			id = added.Member.ID
		}
		return err
	})
	return id
}

func (c *oldCluster) remove(name string) {
	c.do("removing "+name, func(ctx context.Context, client *clientv3.Client) error {
		list, err := client.MemberList(ctx)
		if err != nil {
			return err
		}
		for _, m := range list.Members {
			if m.PeerURLs[0] == peerURL(name) {
				_, err = client.MemberRemove(ctx, m.ID)
			}
		}
		return err
	})
}

// upgrade takes three members of 3.4 through the versions, one member at a time.
func (c *oldCluster) upgrade(versions ...string) {
	c.begin("3.4", snapshots, "a", "b", "c")
	c.changeMembers("3.4")
	c.remove("f") // the cluster version rises only if every member answers
	for _, version := range versions {
		for _, s := range c.members {
			s.Terminate(c.t)
			use(c.t, s, version)
			startAll(c.t, []*harness.Server{s})
		}
		harness.Eventually(c.t, waitTimeout, "the cluster version rises", func() error {
			if _, body := c.members[0].Page(c.t, "/version"); !strings.Contains(body, `"etcdcluster":"`+version) {
				return errors.New(body)
			}
			return nil
		})
		c.noteWriter()
		c.write()
	}
	c.end(terminate)
}

// writeV2 sends requests for one key of the v2 API.
func (c *oldCluster) writeV2(version, snapshotFlag string, methods ...string) {
	c.flags = []string{"--enable-v2"}
	c.begin(version, snapshotFlag, "a")
	for _, method := range methods {
		request := ok(http.NewRequest(method, c.members[0].URL+"/v2/keys/network/config?value=1", nil))(c.t)
		response, err := http.DefaultClient.Do(request)
		must(c.t, err)
		if response.Body.Close() != nil || response.StatusCode >= http.StatusBadRequest {
			c.t.Fatal(response.Status)
		}
	}
	c.write()
	c.end(terminate)
	if methods[len(methods)-1] == http.MethodPut {
		c.want.Refusal = "the v2 store holds keys"
	}
}

// end takes a backup, notes what the cluster serves, and stops it.
func (c *oldCluster) end(stop func(*harness.Server, testing.TB)) {
	c.do("a backup", func(ctx context.Context, client *clientv3.Client) error {
		stream, err := client.SnapshotWithVersion(ctx)
		if err != nil {
			return err
		}
		data, err := io.ReadAll(stream.Snapshot)
		return errors.Join(err, stream.Snapshot.Close(), os.WriteFile(filepath.Join(c.root, backupFile), data, 0o600))
	})
	c.want.State, c.want.Names = readState(c.t, c.members[0]), nil
	for _, s := range c.members {
		stop(s, c.t)
		c.want.Names = append(c.want.Names, filepath.Base(s.Dir))
	}
}
