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

// unrepeatedFlags are left out of a printed command: secrets, the moment, and what was allowed for another plan.
var unrepeatedFlags = []string{
	"password", "auth-jwt-token", "to-revision", "to-time", "keep-after", "keep-revisions", "chain", "yes",
	"dry-run", "ignore-quota", "include-leased", "include-locks", "by",
}

// continueCommand finishes a plan. Unlike the user's own command, it keeps what clients have written since the plan,
// and has no relative time that would mean a later moment.
func (r *reverter) continueCommand(plan *revertPlan) string {
	keep := keptRevisions{cmp.Or(r.keep.after, plan.from), r.keep.spans}
	if r.by == "" {
		return r.command(plan.to, keep, r.leaseOptions)
	}
	return r.command(plan.to, keep, r.leaseOptions, "--by="+shellword.Quote(r.by))
}

// undoCommand reverts the acknowledged transactions, and no other client's write. It is empty if there are none.
func (r *reverter) undoCommand(plan *revertPlan, writes revertWrites) string {
	if len(writes.revisions) == 0 {
		return ""
	}
	own := slices.Sorted(slices.Values(writes.revisions))
	return r.command(origin{revision: own[0] - 1}, keepAllBut(own), plan.undoOptions())
}

// command returns a revert of the same keys on the same cluster. cli.Env has already cut any password from --user.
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

// historyCommand lists the changes of the keys that the user has named.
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
