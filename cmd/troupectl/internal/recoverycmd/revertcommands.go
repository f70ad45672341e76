package recoverycmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"troupe/cmd/internal/shellword"
	"troupe/cmd/troupectl/internal/cli"
)

// unrepeatedFlags are not copied from the user's command line into a suggested command. They hold secrets, select the
// target, or grant permissions that were meant for a different plan.
var unrepeatedFlags = []string{
	"password", "auth-jwt-token", "to-revision", "to-time", "keep-after", "keep-revisions", "chain", "yes",
	"dry-run", "ignore-quota", "include-leased", "include-locks", "by",
}

// continueCommand returns the command line that finishes an interrupted revert. Unlike the user's own command, it keeps
// what clients have written since the plan was made. It names the point to go back to by its revision, because a
// relative time would mean a later point when the command is run again. It also leaves out secrets and flags such as
// --yes (see unrepeatedFlags).
func (r *reverter) continueCommand(plan *revertPlan) string {
	keep := keptRevisions{cmp.Or(r.keep.after, plan.from), r.keep.spans}
	if r.by == "" {
		return r.command(plan.to, keep, r.leaseOptions)
	}
	return r.command(plan.to, keep, r.leaseOptions, "--by="+shellword.Quote(r.by))
}

// undoCommand returns the command line that undoes the revert's acknowledged transactions, and keeps the writes of all
// other clients. It returns "" if no transaction was acknowledged.
func (r *reverter) undoCommand(plan *revertPlan, writes revertWrites) string {
	if len(writes.revisions) == 0 {
		return ""
	}
	own := slices.Sorted(slices.Values(writes.revisions))
	return r.command(origin{revision: own[0] - 1}, keepAllBut(own), plan.undoOptions())
}

// command returns a revert command line for the same keys and the same cluster, with the given target and options. It
// contains no password, because it leaves out --password, and cli.Env has already removed any password from --user.
func (r *reverter) command(to origin, keep keptRevisions, o leaseOptions, flags ...string) string {
	r.cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if r.env.Connects(f) || f.Changed && !slices.Contains(unrepeatedFlags, f.Name) {
			flags = append(flags, cli.FlagWords(f)...)
		}
	})
	if o.includeLeased {
		flags = append(flags, "--include-leased")
	}
	if o.includeLocks {
		flags = append(flags, "--include-locks")
	}
	if to.chain != "" && r.backup.url == "" {
		flags = append(flags, "--url="+shellword.Quote(r.backup.location()))
	}
	if to.chain != "" {
		flags = append(flags, "--chain="+shellword.Quote(to.chain))
	}
	flags = append(flags, fmt.Sprint("--to-revision=", to.revision))
	return keyCommand("revert", r.keys.names[0], append(flags, keep.flags()...))
}

// historyCommand returns the `troupectl history` command line that lists the changes of the keys that the user has
// named.
func (r *reverter) historyCommand(key string) string {
	flags := []string{"--keys-only"}
	r.cmd.Flags().Visit(func(f *pflag.Flag) {
		if r.env.Connects(f) || f.Name == "prefix" {
			flags = append(flags, cli.FlagWords(f)...)
		}
	})
	return keyCommand("history", key, flags)
}

func keyCommand(name, key string, flags []string) string {
	words := slices.Concat([]string{"troupectl", name, shellword.Quote(key)}, flags)
	if strings.HasPrefix(key, "-") {
		words = slices.Concat([]string{"troupectl", name}, flags, []string{"--", shellword.Quote(key)})
	}
	return strings.Join(words, " ")
}
