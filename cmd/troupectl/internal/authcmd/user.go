package authcmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
)

// User returns the user command.
func User(e *cli.Env) *cobra.Command {
	u := &users{env: e}
	add := cli.Leaf("add NAME[:PASSWORD]", "Create a user; prompts for a missing password", 1, 1, u.add)
	add.Flags().BoolVar(&u.interactive, "interactive", true, interactiveHelp)
	add.Flags().StringVar(&u.password, "new-user-password", "", "the `password`; NAME may then contain a colon")
	add.Flags().BoolVar(&u.noPassword, "no-password", false, "the user can only be named by a client certificate")
	passwd := cli.Leaf("passwd NAME", "Change a user's password", 1, 1, u.passwd)
	passwd.Flags().BoolVar(&u.interactive, "interactive", true, interactiveHelp)
	get := cli.Leaf("get NAME", "Print a user's roles", 1, 1, u.get)
	get.Flags().BoolVar(&u.detail, "detail", false, "print each role's permissions")
	remove := cli.Leaf("delete NAME", "Delete a user", 1, 1, u.remove)
	remove.Aliases = []string{"del"}
	return parent("user", "Manage users, their passwords and their roles", add, remove, get, passwd,
		cli.Leaf("list", "Print the names of all users", 0, 0, u.list),
		cli.Leaf("grant-role NAME ROLE", "Give a user a role", 2, 2, u.grant),
		cli.Leaf("revoke-role NAME ROLE", "Take a role from a user", 2, 2, u.revoke))
}

// users holds the flags of the user commands.
type users struct {
	env                             *cli.Env
	password                        string
	interactive, noPassword, detail bool
}

func (u *users) credentials(ctx context.Context, arg string) (name, password string, err error) {
	name, password, joined := strings.Cut(arg, ":")
	switch {
	case u.noPassword:
		return arg, "", nil
	case u.password != "":
		return arg, u.password, nil
	case name == "":
		return "", "", cli.Usage("the name is empty; write NAME or NAME:PASSWORD")
	case joined && password == "":
		return "", "", cli.Usage("the password is empty; write NAME:PASSWORD, or NAME --no-password")
	case joined:
		return name, password, nil
	}
	password, err = newPassword(ctx, u.env, name, u.interactive)
	return name, password, err
}

func (u *users) add(ctx context.Context, args []string) error {
	if args[0] == "" {
		return errors.New("NAME cannot be empty")
	}
	name, password, err := u.credentials(ctx, args[0])
	if err != nil {
		return err
	}
	return change(ctx, u.env, "User "+name+" created", func(ctx context.Context, c *clientv3.Client) (response, error) {
		r, err := c.UserAddWithOptions(ctx, name, password, &clientv3.UserAddOptions{NoPassword: u.noPassword})
		return (*pb.AuthUserAddResponse)(r), err
	})
}

func (u *users) passwd(ctx context.Context, args []string) error {
	password, err := newPassword(ctx, u.env, args[0], u.interactive)
	if err != nil {
		return err
	}
	return change(ctx, u.env, "Password updated", func(ctx context.Context, c *clientv3.Client) (response, error) {
		r, err := c.UserChangePassword(ctx, args[0], password)
		if err == nil && cannotLogIn(ctx, c, args[0], password) {
			fmt.Fprintf(u.env.Err, "Warning: %s still has no password, because it was added with --no-password; "+
				"add a user without that flag, and grant it the same roles\n", cli.Text(args[0]))
		}
		return (*pb.AuthUserChangePasswordResponse)(r), err
	})
}

// cannotLogIn reports whether a user is known to have been added with --no-password. troupe rejects a new password for
// such a user, but etcd reports success and discards the password. The only way to detect the option is to attempt a
// login, and that works only while authentication is on.
func cannotLogIn(ctx context.Context, c *clientv3.Client, name, password string) bool {
	if c.Username == name { // this client has just logged in as that user
		return false
	}
	_, err := c.Authenticate(ctx, name, password)
	return err != nil && strings.Contains(err.Error(), "for no password user")
}

func (u *users) remove(ctx context.Context, args []string) error {
	return change(ctx, u.env, "User "+args[0]+" deleted", func(ctx context.Context, c *clientv3.Client) (response, error) {
		r, err := c.UserDelete(ctx, args[0])
		return (*pb.AuthUserDeleteResponse)(r), err
	})
}

func (u *users) grant(ctx context.Context, args []string) error {
	outcome := fmt.Sprintf("Role %s is granted to user %s", args[1], args[0])
	return change(ctx, u.env, outcome, func(ctx context.Context, c *clientv3.Client) (response, error) {
		r, err := c.UserGrantRole(ctx, args[0], args[1])
		return (*pb.AuthUserGrantRoleResponse)(r), err
	})
}

func (u *users) revoke(ctx context.Context, args []string) error {
	outcome := fmt.Sprintf("Role %s is revoked from user %s", args[1], args[0])
	return change(ctx, u.env, outcome, func(ctx context.Context, c *clientv3.Client) (response, error) {
		r, err := c.UserRevokeRole(ctx, args[0], args[1])
		return (*pb.AuthUserRevokeRoleResponse)(r), err
	})
}

func (u *users) list(ctx context.Context, _ []string) error {
	r, err := cli.Call(ctx, u.env, u.env.Client,
		func(ctx context.Context, c *clientv3.Client) (*clientv3.AuthUserListResponse, error) {
			return c.UserList(ctx)
		})
	if err != nil {
		return err
	}
	return showNames(u.env, (*pb.AuthUserListResponse)(r), "Users", r.Users)
}

func (u *users) get(ctx context.Context, args []string) error {
	e := u.env
	title := "User: " + e.Data(args[0])
	r, err := cli.Call(ctx, e, e.Client,
		func(ctx context.Context, c *clientv3.Client) (*clientv3.AuthUserGetResponse, error) {
			r, err := c.UserGet(ctx, args[0])
			if err == nil && u.detail {
				err = showDetail(ctx, e, c, title, r.Roles)
			}
			return r, err
		})
	if err != nil || u.detail {
		return err
	}
	lines := []string{title, e.Data(strings.Join(append([]string{"Roles:"}, r.Roles...), " "))}
	return show(e, (*pb.AuthUserGetResponse)(r), lines, func(f cli.Fields) { f.Quoted("Roles", r.Roles...) })
}

// showDetail prints the title and the empty lines in every format, as etcdctl does.
func showDetail(ctx context.Context, e *cli.Env, c *clientv3.Client, title string, roles []string) error {
	if _, err := fmt.Fprintln(e.Out, title); err != nil {
		return err
	}
	for _, role := range roles {
		fmt.Fprintln(e.Out)
		r, err := c.RoleGet(ctx, role)
		if err != nil {
			return err
		}
		if err := showRole(e, role, r); err != nil {
			return err
		}
	}
	return nil
}
