package access

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// keysOf parses "KEY" or "KEY:END", where "*" stands for the byte 0.
func keysOf(text string) Keys {
	key, end, _ := strings.Cut(strings.ReplaceAll(text, "*", "\x00"), ":")
	return Keys{Key: []byte(key), RangeEnd: []byte(end)}
}

func TestCoveredBy(t *testing.T) {
	for _, c := range []struct {
		wanted, ranges string
		want           Extent
	}{
		{"b", "b", All},
		{"b", "a:b b*:c", None},
		{"b", "a:*", All},
		{"b:d", "b:c c:d", All},
		{"b:d", "c:e a:c", All},
		{"b:d", "b b*:d", All},
		{"b:d", "b:c c*:d", Part},
		{"b:d", "a:c b:ba c:d", All},
		{"b:d", "b*:*", Part},
		{"b:d", "c", Part},
		{"b:d", "a:b d:*", None},
		{"b:*", "a:z", Part},
		{"b:*", "a:z z:*", All},
		{"*:*", "*:*", All},
		{"a:z", "d:c c:c :*", None},
	} {
		var ranges []Keys
		for text := range strings.FieldsSeq(c.ranges) {
			ranges = append(ranges, keysOf(text))
		}
		if got := keysOf(c.wanted).coveredBy(ranges); got != c.want {
			t.Errorf("%s by %s: got %s, want %s", c.wanted, c.ranges, got, c.want)
		}
	}
}

func TestText(t *testing.T) {
	for keys, want := range map[string]string{
		"a": "key a", "a/:a0": "prefix a/", "a:*": "from a on", "a:c": "from a up to c", "*:*": "all keys",
	} {
		if got := keysOf(keys).Text(); got != want {
			t.Errorf("%s: got %q, want %q", keys, got, want)
		}
	}
}

// member lists a user and a role that are deleted by the time they are read.
type member struct {
	clientv3.Auth
	listError, roleError error
}

func (member) AuthStatus(context.Context) (*clientv3.AuthStatusResponse, error) {
	return &clientv3.AuthStatusResponse{Enabled: true}, nil
}

func (m member) UserList(context.Context) (*clientv3.AuthUserListResponse, error) {
	return &clientv3.AuthUserListResponse{Users: []string{"gone", "root", "ann"}}, m.listError
}

func (member) RoleList(context.Context) (*clientv3.AuthRoleListResponse, error) {
	return &clientv3.AuthRoleListResponse{Roles: []string{"gone", "unused", "odd"}}, nil
}

func (member) UserGet(_ context.Context, name string) (*clientv3.AuthUserGetResponse, error) {
	roles, found := map[string][]string{"root": {"root"}, "ann": {"gone", "odd"}}[name]
	if !found {
		return nil, rpctypes.ErrUserNotFound
	}
	return &clientv3.AuthUserGetResponse{Roles: roles}, nil
}

func (m member) RoleGet(_ context.Context, name string) (*clientv3.AuthRoleGetResponse, error) {
	kind, found := map[string]authpb.Permission_Type{"unused": authpb.Permission_WRITE, "odd": 7}[name]
	if !found {
		return nil, rpctypes.ErrRoleNotFound
	}
	return &clientv3.AuthRoleGetResponse{Perm: []*authpb.Permission{{PermType: kind, Key: []byte("k")}}}, m.roleError
}

func TestFind_HasRootAndUnusedRolesButNothingDeleted(t *testing.T) {
	const want = `{"key":"aw==","auth_enabled":true,` +
		`"users":[{"name":"root","read":"all","write":"all","roles":["root"]}],"roles":[` +
		`{"name":"root","read":"all","write":"all","users":["root"],` +
		`"permissions":[{"type":"readwrite","key":"AA==","range_end":"AA==","covers":"all"}]},` +
		`{"name":"unused","read":"none","write":"all","users":[],` +
		`"permissions":[{"type":"write","key":"aw==","covers":"all"}]}]}`
	report, err := Find(t.Context(), member{}, time.Minute, keysOf("k"))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := json.Marshal(report); err != nil || string(got) != want {
		t.Errorf("got %s and %v", got, err)
	}
}

func TestFind_GivesNoPartialResponse(t *testing.T) {
	for m, want := range map[member]error{
		{listError: rpctypes.ErrPermissionDenied}: ErrNotRoot,
		{listError: rpctypes.ErrUserNotFound}:     ErrNotRoot,
		{roleError: rpctypes.ErrPermissionDenied}: ErrNotRoot,
		{roleError: rpctypes.ErrTimeout}:          rpctypes.ErrTimeout,
	} {
		if _, err := Find(t.Context(), m, time.Minute, keysOf("k")); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
