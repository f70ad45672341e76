//go:build slow

package troupectl

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"troupe/integration/harness"
)

var whoCanSeed = flag.Uint64("whocan.seed", 1, "the seed of the random roles")

func TestWhoCan(t *testing.T) {
	t.Parallel()
	checkWhoCan(t, harness.Troupe)
}

func checkWhoCan(t *testing.T, kind harness.Kind) {
	c := troupectl(t, single(t, kind).URL)
	const off = "Authentication is off, so everybody may read and write every key.\n"
	equal(t, c.ok(t, "who-can", "k"), off)
	for _, line := range []string{
		"user add root:secret", "user add ann:secret", "user add bob:secret",
		"role add low", "role grant-permission low readwrite /app/ /app/m", "user grant-role ann low",
		"role add high", "role grant-permission high read /app/m --from-key", "user grant-role ann high",
		"role add unused", "role grant-permission unused write /app/key",
	} {
		c.ok(t, strings.Fields(line)...)
	}
	matches(t, c.ok(t, "who-can", "/app/key"), "^"+off+"With authentication.*\n\nUSER.*\nann ")
	c.ok(t, "auth", "enable")

	root := c.with("ETCDCTL_USER=root:secret")
	before := root.ok(t, "auth", "status")
	equal(t, root.ok(t, "who-can", "/app/", "--prefix"), `USER  READ  WRITE  THROUGH ROLES
ann   all   part   high, low
root  all   all    root

ROLE    USERS  PERMISSION  ON                       COVERS
high    1      read        from /app/m on           part
low     1      readwrite   from /app/ up to /app/m  part
root    1      readwrite   all keys                 all
unused  0      write       key /app/key             part
`)
	equal(t, root.ok(t, "who-can", "/app/z"), `USER  READ  WRITE  THROUGH ROLES
ann   yes   no     high
root  yes   yes    root

ROLE  USERS  PERMISSION  ON
high  1      read        from /app/m on
root  1      readwrite   all keys
`)
	matches(t, root.run(t, "who-can", "/app/").Stderr, "add --prefix")
	equal(t, root.ok(t, "auth", "status"), before)
	root.fails(t, "END must sort after KEY", "who-can", "b", "a")
	c.fails(t, "log in with --user", "who-can", "k")
	c.fails(t, "may not see the users and roles", "who-can", "/app/key", "--user=ann:secret")
	matches(t, c.ok(t, "user", "get", "ann", "--detail", "--user=ann:secret"), "Role low")
}

// keyRange is as in a request.
type keyRange struct{ key, end string }

func (r keyRange) has(key string) bool {
	return key == r.key || key > r.key && (r.end == "\x00" || key < r.end)
}

// rights is who-can's entry for a user or a role.
type rights struct{ Name, Read, Write string }

// accessRig has random roles, and a login for each user. Each role also has a user of its own name.
type accessRig struct {
	t      *testing.T
	random *rand.Rand
	logins map[string]*clientv3.Client
	// starts are the keys at which permissions begin. If a user may use a part of a range, that includes one of them
	// or the range's first key.
	starts []string
}

func (r *accessRig) pick(choices ...string) string { return choices[r.random.IntN(len(choices))] }

// randomRange draws from few keys, so that ranges often touch.
func (r *accessRig) randomRange() keyRange {
	draw := func() string { return r.pick("a", "a/", "a/m", "a0", "b", "\xff") + r.pick("", "", "", "", "\x00") }
	key := draw()
	end := draw()
	switch kind := r.random.IntN(12); {
	case kind == 0:
		return keyRange{r.pick(key, "\x00"), "\x00"}
	case kind < 4:
		return keyRange{key, clientv3.GetPrefixRangeEnd(key)}
	case kind < 6 || key == end:
		return keyRange{key, ""}
	}
	return keyRange{min(key, end), max(key, end)}
}

func (r *accessRig) addUser(admin *clientv3.Client, name string, roles ...string) {
	ctx := harness.Context(r.t, waitTimeout)
	_, err := admin.UserAdd(ctx, name, "secret")
	must(r.t, err)
	for _, role := range roles {
		_, err := admin.UserGrantRole(ctx, name, role)
		must(r.t, err)
	}
	r.logins[name] = nil
}

func newAccessRig(t *testing.T, s *harness.Server, seed uint64) *accessRig {
	r := &accessRig{t: t, random: rand.New(rand.NewPCG(seed, 0)), logins: map[string]*clientv3.Client{}}
	admin := s.Client(t)
	ctx := harness.Context(t, waitTimeout)
	roles := []string{"r0", "r1", "r2", "r3", "r4", "r5", "root"}
	for _, role := range roles {
		_, err := admin.RoleAdd(ctx, role)
		must(t, err)
		for range r.random.IntN(4) {
			keys := r.randomRange()
			_, err := admin.RoleGrantPermission(ctx, role, keys.key, keys.end, clientv3.PermissionType(r.random.IntN(3)))
			must(t, err)
			r.starts = append(r.starts, keys.key)
		}
		r.addUser(admin, role, role)
	}
	for i := range 8 {
		held := slices.DeleteFunc(slices.Clone(roles[:6]), func(string) bool { return r.random.IntN(2) == 0 })
		r.addUser(admin, fmt.Sprint("u", i), held...)
	}
	_, err := admin.AuthEnable(ctx)
	must(t, err)
	for name := range r.logins {
		client, err := clientv3.New(clientv3.Config{
			Endpoints: []string{s.URL}, Username: name, Password: "secret", DialTimeout: waitTimeout, Logger: zap.NewNop(),
		})
		must(t, err)
		t.Cleanup(func() { client.Close() })
		r.logins[name] = client
	}
	return r
}

// try finds out with real requests how much of a range a user may use.
func (r *accessRig) try(user string, keys keyRange, op func(string, ...clientv3.OpOption) clientv3.Op) string {
	may := func(keys keyRange) bool {
		_, err := r.logins[user].Do(harness.Context(r.t, waitTimeout), op(keys.key, clientv3.WithRange(keys.end)))
		if !errors.Is(err, rpctypes.ErrPermissionDenied) {
			must(r.t, err)
		}
		return err == nil
	}
	if may(keys) {
		return "all"
	}
	for _, key := range slices.Compact(slices.Sorted(slices.Values(append([]string{keys.key}, r.starts...)))) {
		if keys.has(key) && may(keyRange{key: key}) {
			return "part"
		}
	}
	return "none"
}

func whoCanArguments(keys keyRange) []string {
	switch {
	case keys.key == "\x00":
		return []string{"", "--prefix"}
	case keys.end == clientv3.GetPrefixRangeEnd(keys.key):
		return []string{keys.key, "--prefix"}
	case keys.end == "\x00":
		return []string{keys.key, "--from-key"}
	}
	return []string{keys.key, keys.end}
}

func TestWhoCan_AgreesWithLogins(t *testing.T) {
	t.Parallel()
	checkWhoCanAgainstLogins(t, harness.Troupe)
}

func checkWhoCanAgainstLogins(t *testing.T, kind harness.Kind) {
	seen := map[string]int{}
	for seed := *whoCanSeed; seed < *whoCanSeed+3; seed++ {
		s := single(t, kind)
		r := newAccessRig(t, s, seed)
		root := troupectl(t, s.URL).with("ETCDCTL_USER=root:secret")
		for asked := 0; asked < 10; {
			keys := r.randomRange()
			args := whoCanArguments(keys)
			if strings.Contains(strings.Join(args, ""), "\x00") { // no command line can hold it
				continue
			}
			asked++
			var report struct{ Users, Roles []rights }
			must(t, json.Unmarshal([]byte(root.ok(t, append([]string{"who-can", "-wjson"}, args...)...)), &report))
			for name := range r.logins {
				want := rights{name, r.try(name, keys, clientv3.OpGet), r.try(name, keys, clientv3.OpDelete)}
				seen[want.Read]++
				user := rightsOf(report.Users, name)
				role := rightsOf(report.Roles, name)
				if user != want || strings.HasPrefix(name, "r") && role != want {
					t.Errorf("-whocan.seed=%d, %q: the user has %v and the role %v, but the login %v", seed, args, user, role, want)
				}
			}
		}
		s.Kill(t)
	}
	if len(seen) != 3 {
		t.Errorf("the logins have met only %v", seen)
	}
}

func rightsOf(listed []rights, name string) rights {
	if i := slices.IndexFunc(listed, func(r rights) bool { return r.Name == name }); i >= 0 {
		return listed[i]
	}
	return rights{name, "none", "none"}
}
