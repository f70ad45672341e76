package authcmd

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
)

// unbounded is both the lowest key and the range end that means "no end".
const unbounded = "\x00"

// Role returns the role command.
func Role(e *cli.Env) *cobra.Command {
	o := &roles{env: e}
	grant := cli.Leaf("grant-permission NAME read|write|readwrite KEY [END]",
		"Let a role use a key, or the keys from KEY up to but excluding END", 3, 4, o.grant)
	grant.Example = "  troupectl role grant-permission app readwrite /app/ --prefix"
	revoke := cli.Leaf("revoke-permission NAME KEY [END]",
		"Take a permission from a role; name the keys as they were granted", 2, 3, o.revoke)
	for _, cmd := range []*cobra.Command{grant, revoke} {
		cmd.Flags().BoolVar(&o.prefix, "prefix", false, "all keys that begin with KEY")
		cmd.Flags().BoolVar(&o.fromKey, "from-key", false, "KEY and all keys that sort after it")
	}
	remove := cli.Leaf("delete NAME", "Delete a role, and take it from its users", 1, 1, o.remove)
	remove.Aliases = []string{"del"}
	return parent("role", "Manage roles and their permissions",
		cli.Leaf("add NAME", "Create a role without permissions", 1, 1, o.add),
		cli.Leaf("get NAME", "Print a role's permissions", 1, 1, o.get),
		cli.Leaf("list", "Print the names of all roles", 0, 0, o.list),
		remove, grant, revoke)
}

// roles holds the flags of the role commands.
type roles struct {
	env             *cli.Env
	prefix, fromKey bool
}

func (o *roles) add(ctx context.Context, args []string) error {
	return change(ctx, o.env, "Role "+args[0]+" created", func(ctx context.Context, c *clientv3.Client) (response, error) {
		r, err := c.RoleAdd(ctx, args[0])
		return (*pb.AuthRoleAddResponse)(r), err
	})
}

func (o *roles) remove(ctx context.Context, args []string) error {
	return change(ctx, o.env, "Role "+args[0]+" deleted", func(ctx context.Context, c *clientv3.Client) (response, error) {
		r, err := c.RoleDelete(ctx, args[0])
		return (*pb.AuthRoleDeleteResponse)(r), err
	})
}

func (o *roles) list(ctx context.Context, _ []string) error {
	r, err := cli.Call(ctx, o.env, o.env.Client,
		func(ctx context.Context, c *clientv3.Client) (*clientv3.AuthRoleListResponse, error) {
			return c.RoleList(ctx)
		})
	if err != nil {
		return err
	}
	return showNames(o.env, (*pb.AuthRoleListResponse)(r), "Roles", r.Roles)
}

func (o *roles) get(ctx context.Context, args []string) error {
	r, err := cli.Call(ctx, o.env, o.env.Client,
		func(ctx context.Context, c *clientv3.Client) (*clientv3.AuthRoleGetResponse, error) {
			return c.RoleGet(ctx, args[0])
		})
	if err != nil {
		return err
	}
	return showRole(o.env, args[0], r)
}

// bounds converts the arguments KEY [END], with --prefix and --from-key, into a key range. An empty KEY means the
// lowest key.
func (o *roles) bounds(args []string) (key, end string, err error) {
	switch {
	case o.prefix && o.fromKey, (o.prefix || o.fromKey) && len(args) > 1:
		return "", "", cli.Usage("use only one of END, --prefix and --from-key")
	case args[0] == "" && len(args) > 1: // etcdctl ignores END here, so using END would widen a script's grant
		return "", "", cli.Usage(`the key is empty; name the first key, or select all with "" --prefix`)
	case o.prefix:
		end = clientv3.GetPrefixRangeEnd(args[0])
	case o.fromKey:
		end = unbounded
	case len(args) > 1:
		end = args[1]
	}
	return cmp.Or(args[0], unbounded), end, nil
}

func (o *roles) grant(ctx context.Context, args []string) error {
	access, err := clientv3.StrToPermissionType(args[1])
	if err != nil {
		return cli.Usage("the second argument must be read, write or readwrite")
	}
	key, end, err := o.bounds(args[2:])
	if err != nil {
		return err
	}
	return change(ctx, o.env, "Role "+args[0]+" updated", func(ctx context.Context, c *clientv3.Client) (response, error) {
		r, err := c.RoleGrantPermission(ctx, args[0], key, end, access)
		return (*pb.AuthRoleGrantPermissionResponse)(r), err
	})
}

func (o *roles) revoke(ctx context.Context, args []string) error {
	key, end, err := o.bounds(args[1:])
	if err != nil {
		return err
	}
	kind := "range"
	if end == "" {
		kind = "key"
	}
	outcome := fmt.Sprintf("Permission of %s %s is revoked from role %s", kind, describeKeys(args[1], end), args[0])
	return change(ctx, o.env, outcome, func(ctx context.Context, c *clientv3.Client) (response, error) {
		r, err := c.RoleRevokePermission(ctx, args[0], key, end)
		return (*pb.AuthRoleRevokePermissionResponse)(r), err
	})
}
