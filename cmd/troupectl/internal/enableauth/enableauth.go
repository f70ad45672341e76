// Package enableauth implements `troupectl enable-auth`.
package enableauth

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
)

const root = "root"

// Command returns the enable-auth command.
func Command(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "enable-auth --user root", Short: "Set root's password and turn authentication on, unless it is on",
		Long: "If authentication is off, gives the user root the password of --user and the role root, and turns it on.\n" +
			"If it is on, changes nothing and does not check the password. Several may run at once.",
		Args: cli.Args(0, 0), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			user, password, err := e.TakeCredentials(cmd.Context())
			if err != nil {
				return err
			}
			if user != root {
				return errors.New("enable-auth needs --user root, with its password in ETCDCTL_PASSWORD or from the prompt")
			}
			changed, err := cli.Call(cmd.Context(), e, e.Admin, func(ctx context.Context, c *clientv3.Client) (bool, error) {
				return ensure(ctx, c, password)
			})
			if err != nil {
				return err
			}
			return cli.Print(e, map[string]bool{"changed": changed}, func(w io.Writer) {
				if changed {
					fmt.Fprintln(w, "Authentication is now enabled")
				} else {
					fmt.Fprintln(w, "Authentication was already enabled")
				}
			})
		},
	}
}

func ensure(ctx context.Context, c *clientv3.Client, password string) (changed bool, err error) {
	if status, err := c.AuthStatus(ctx); err != nil || status.Enabled {
		return false, err
	}
	if err = enable(ctx, c, password); err == nil {
		return true, nil
	}
	// A concurrent enable-auth may have turned authentication on first, so that the remaining steps of this run were
	// denied.
	if status, statusErr := c.AuthStatus(ctx); statusErr == nil && status.Enabled {
		return false, nil
	}
	return false, err
}

// enable creates the user and the role root, and turns authentication on. Each step tolerates that an earlier,
// interrupted run has already done it. If the user root exists, enable replaces its password, because anybody could
// have set that password while authentication was off.
func enable(ctx context.Context, c *clientv3.Client, password string) error {
	user, err := c.UserGet(ctx, root)
	switch {
	case errors.Is(err, rpctypes.ErrUserNotFound):
		user = &clientv3.AuthUserGetResponse{}
		if _, err = c.UserAdd(ctx, root, password); errors.Is(err, rpctypes.ErrUserAlreadyExist) {
			_, err = c.UserChangePassword(ctx, root, password)
		}
	case err == nil:
		_, err = c.UserChangePassword(ctx, root, password)
	}
	if err != nil {
		return err
	}
	if _, err := c.RoleAdd(ctx, root); err != nil && !errors.Is(err, rpctypes.ErrRoleAlreadyExist) {
		return err
	}
	if !slices.Contains(user.Roles, root) {
		if _, err := c.UserGrantRole(ctx, root, root); err != nil {
			return err
		}
	}
	_, err = c.AuthEnable(ctx)
	return err
}
