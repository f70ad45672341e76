package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// Leaf returns a command without subcommands that takes between least and most arguments. The shell offers no file
// names as completions for them.
func Leaf(use, short string, least, most int, run func(ctx context.Context, args []string) error) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, ValidArgsFunction: cobra.NoFileCompletions,
		Args: func(cmd *cobra.Command, args []string) error {
			return WithExit(ExitUsage, Args(least, most)(cmd, args))
		},
		RunE: func(cmd *cobra.Command, args []string) error { return run(cmd.Context(), args) },
	}
}

// Parent returns a command that only groups the given subcommands.
func Parent(name, short string, children ...*cobra.Command) *cobra.Command {
	var names []string
	for _, child := range children {
		names = append(names, child.Name())
	}
	cmd := &cobra.Command{Use: name, Short: short, RunE: func(*cobra.Command, []string) error {
		return fmt.Errorf("%s needs one of %s", name, strings.Join(names, ", "))
	}}
	cmd.AddCommand(children...)
	return cmd
}

func annotate(cmd *cobra.Command, name string) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[name] = "true"
}

// annotated reports whether a command or one of its parents has an annotation.
func annotated(cmd *cobra.Command, name string) bool {
	return cmd != nil && (cmd.Annotations[name] != "" || annotated(cmd.Parent(), name))
}
