package kv

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/access"
	"troupe/cmd/troupectl/internal/cli"
)

// WhoCan returns the who-can command.
func WhoCan(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "who-can KEY [END]", Short: "List the users and roles that may read or write a key or a prefix",
		Long: "List the users and roles that may read or write a key or a range, and through which permissions.\n" +
			"A user's roles add up. \"part\" means some of the range's possible keys: a request for all of it is refused.\n" +
			"It changes nothing, and needs the root role.",
		Example: "  troupectl who-can /app/config\n  troupectl who-can /app/ --prefix",
		Args:    cli.Args(1, 2), ValidArgsFunction: e.Complete(suggestKeys),
	}
	var selected selection
	selected.addFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		key, end, err := selected.bounds(args)
		if err != nil {
			return err
		}
		return whoCan(cmd.Context(), e, access.Keys{Key: []byte(key), RangeEnd: []byte(end)})
	}
	return cmd
}

func whoCan(ctx context.Context, e *cli.Env, keys access.Keys) error {
	if keys.Empty() {
		return errors.New("END must sort after KEY")
	}
	client, err := e.Admin(ctx) // Admin rejects endpoints of several clusters, whose users may differ
	if err != nil {
		return err
	}
	defer client.Close()
	report, err := access.Find(ctx, client, e.CommandTimeout(), keys)
	if errors.Is(err, access.ErrNotRoot) {
		return cli.AdvisedError{Cause: err,
			Remedy: `  use root's --user or --cert; "troupectl user get NAME --detail" shows your own permissions`}
	}
	if err != nil {
		return e.ExplainNoResponse(ctx, err)
	}
	if keys.Single() && strings.HasSuffix(string(keys.Key), "/") {
		fmt.Fprintln(e.Err, "Only this one key was checked. For all keys that begin with it, add --prefix.")
	}
	return cli.Print(e, report, func(w io.Writer) { printAccess(w, report) })
}

func printAccess(w io.Writer, r access.Report) {
	if !r.AuthEnabled {
		fmt.Fprintln(w, "Authentication is off, so everybody may read and write every key.")
		if len(r.Roles) == 0 {
			return
		}
		fmt.Fprint(w, "With authentication, the roles would allow this:\n\n")
	}
	users := [][]string{{"USER", "READ", "WRITE", "THROUGH ROLES"}}
	for _, u := range r.Users {
		users = append(users, []string{u.Name, r.Word(u.Read), r.Word(u.Write), strings.Join(u.Roles, ", ")})
	}
	cli.Table(w, users)
	fmt.Fprintln(w)
	roles := [][]string{{"ROLE", "USERS", "PERMISSION", "ON", "COVERS"}}
	for _, role := range r.Roles {
		for _, p := range role.Permissions {
			roles = append(roles, []string{role.Name, strconv.Itoa(len(role.Users)), p.Type, p.Text(), string(p.Covers)})
		}
	}
	if r.Single() { // drop the column COVERS, because every permission covers the whole key
		for i, row := range roles {
			roles[i] = row[:len(row)-1]
		}
	}
	cli.Table(w, roles)
}
