package authcmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
)

// root names both the user and the role that may do everything.
const root = "root"

// Auth returns the auth command.
func Auth(e *cli.Env) *cobra.Command {
	return parent("auth", "Turn authentication on or off, or show whether it is on",
		cli.Leaf("enable", "Turn authentication on; the user root must exist, and gets the role root", 0, 0,
			func(ctx context.Context, _ []string) error { return toggle(ctx, e, "Enabled", enable) }),
		cli.Leaf("disable", "Turn authentication off, and keep the users and roles", 0, 0,
			func(ctx context.Context, _ []string) error { return toggle(ctx, e, "Disabled", disable) }),
		cli.Leaf("status", "Show whether authentication is on, and the revision of the users and roles", 0, 0,
			func(ctx context.Context, _ []string) error { return showStatus(ctx, e) }))
}

// toggle turns authentication on or off by calling do. As etcdctl does, it prints the same plain line whatever the
// output format.
func toggle(ctx context.Context, e *cli.Env, state string, do request) error {
	if _, err := cli.Call(ctx, e, e.Admin, do); err != nil {
		return err
	}
	_, err := fmt.Fprintln(e.Out, "Authentication", state)
	return err
}

func enable(ctx context.Context, c *clientv3.Client) (response, error) {
	r, err := c.AuthEnable(ctx)
	if !errors.Is(err, rpctypes.ErrRootRoleNotExist) {
		return (*pb.AuthEnableResponse)(r), err
	}
	if _, err := c.RoleAdd(ctx, root); err != nil && !errors.Is(err, rpctypes.ErrRoleAlreadyExist) {
		return nil, err
	}
	if _, err := c.UserGrantRole(ctx, root, root); err != nil {
		return nil, err
	}
	r, err = c.AuthEnable(ctx)
	return (*pb.AuthEnableResponse)(r), err
}

func disable(ctx context.Context, c *clientv3.Client) (response, error) {
	r, err := c.AuthDisable(ctx)
	return (*pb.AuthDisableResponse)(r), err
}

func showStatus(ctx context.Context, e *cli.Env) error {
	r, err := cli.Call(ctx, e, e.Client,
		func(ctx context.Context, c *clientv3.Client) (*clientv3.AuthStatusResponse, error) {
			return c.AuthStatus(ctx)
		})
	if err != nil {
		return err
	}
	lines := []string{fmt.Sprint("Authentication Status: ", r.Enabled), fmt.Sprint("AuthRevision: ", r.AuthRevision)}
	return show(e, (*pb.AuthStatusResponse)(r), lines, func(f cli.Fields) {
		f.Bool("Enabled", r.Enabled)
		f.Uint("AuthRevision", r.AuthRevision)
	})
}
