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
var unrepeatedFlags = []string{
	"password", "auth-jwt-token", "to-revision", "to-time", "keep-after", "keep-revisions", "chain", "yes",
}

// continueCommand finishes a plan. Unlike the user's own command, it keeps what clients have written since the plan,
// and has no relative time that would mean a later moment.
func (r *reverter) continueCommand(plan *revertPlan) string {
	return r.command(plan.to, keptRevisions{cmp.Or(r.keep.after, plan.from), r.keep.spans})
}

// undoCommand reverts the acknowledged transactions, and no other client's write. It is empty if there are none.
func (r *reverter) undoCommand(writes revertWrites) string {
	if len(writes.revisions) == 0 {
		return ""
	}
	own := slices.Sorted(slices.Values(writes.revisions))
	return r.command(origin{revision: own[0] - 1}, keepAllBut(own))
}

// command returns a revert of the same keys on the same cluster. cli.Env has already cut any password from --user.
func (r *reverter) command(to origin, keep keptRevisions) string {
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
	flags = append(flags, keep.flags()...)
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
