package cli

import (
	"context"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Suggester returns the completions of a partly typed argument.
type Suggester func(ctx context.Context, c *clientv3.Client, typed string) ([]string, cobra.ShellCompDirective)

// Complete returns a shell completion function for a command's first argument, which suggest looks up in the cluster.
// The function never prompts for a password, and returns no completions after an error or after --dial-timeout.
func (e *Env) Complete(suggest Suggester) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		e.completing = true
		if len(args) > 0 || e.prepare(cmd.Context()) != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), e.dialTimeout)
		defer cancel()
		config, err := e.configure(ctx, clientv3.Config{Endpoints: e.endpoints})
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		client, err := open(ctx, config, e.dialTimeout)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		defer client.Close()
		words, directive := suggest(ctx, client, typed)
		return words, directive | cobra.ShellCompDirectiveNoFileComp
	}
}

// CompleteFlag offers fixed values for a flag, which must exist.
func CompleteFlag(cmd *cobra.Command, flag string, values ...string) {
	complete := cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)
	cobra.CheckErr(cmd.RegisterFlagCompletionFunc(flag, complete))
}

// ShellSafe reports whether a word needs no shell quoting and does not look like a flag. Only such words may be offered
// as completions, because any client may have chosen a key's name, and completion scripts evaluate the command line.
func ShellSafe(word string) bool {
	return !strings.HasPrefix(word, "-") && !strings.ContainsFunc(word, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("/._-:@+,", r)
	})
}
