package archivecmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"troupe/cmd/internal/shellword"
)

// unrepeatedFlags are left out of a printed command: secrets, the moment, and the confirmation of another plan.
var unrepeatedFlags = []string{"password", "auth-jwt-token", "to-revision", "to-time", "keep-after", "chain", "yes"}

// continueCommand finishes a plan. Unlike the user's own command, it keeps what clients have written since the plan,
// and has no relative time that would mean a later moment.
func (r *reverter) continueCommand(plan *revertPlan) string {
	return r.command(plan.to, cmp.Or(r.keepAfter, plan.from))
}

// undoCommand reverts the revisions from the first write to the last, or all since the plan if those are unknown. It is
// exact if no other client's write can be among them. It is empty if nothing was written.
func (r *reverter) undoCommand(plan *revertPlan, writes revertWrites) (command string, exact bool) {
	switch {
	case writes.unanswered:
		return r.command(origin{revision: plan.from}, 0), false
	case len(writes.revisions) == 0:
		return "", true
	}
	before := slices.Min(writes.revisions) - 1
	last := slices.Max(writes.revisions)
	return r.command(origin{revision: before}, last), last-before == int64(len(writes.revisions))
}

// command returns a revert of the same keys on the same cluster. cli.Env has already cut any password from --user.
func (r *reverter) command(to origin, keepAfter int64) string {
	var flags []string
	r.cmd.Flags().Visit(func(f *pflag.Flag) {
		if !slices.Contains(unrepeatedFlags, f.Name) {
			flags = append(flags, flagWords(f)...)
		}
	})
	if to.chain != "" {
		flags = append(flags, "--chain="+shellword.Quote(to.chain))
	}
	flags = append(flags, fmt.Sprint("--to-revision=", to.revision))
	if keepAfter != 0 {
		flags = append(flags, fmt.Sprint("--keep-after=", keepAfter))
	}
	key := r.keys.names[0]
	if strings.HasPrefix(key, "-") {
		return fmt.Sprintf("troupectl revert %s -- %s", strings.Join(flags, " "), shellword.Quote(key))
	}
	return fmt.Sprintf("troupectl revert %s %s", shellword.Quote(key), strings.Join(flags, " "))
}

func flagWords(f *pflag.Flag) (words []string) {
	values := []string{f.Value.String()}
	if f.NoOptDefVal != "" && f.NoOptDefVal == values[0] {
		return []string{"--" + f.Name}
	}
	if list, ok := f.Value.(pflag.SliceValue); ok {
		values = list.GetSlice()
	}
	for _, value := range values {
		words = append(words, "--"+f.Name+"="+shellword.Quote(value))
	}
	return words
}
