package cli

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// shortenHelp leaves the global flags out of the subcommands' help, where they would scroll the command's own flags
// off the screen. It is for terminals only: scripts and pagers get the whole text.
func shortenHelp(root *cobra.Command) {
	full := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if cmd == root {
			full(cmd, args)
			return
		}
		root.PersistentFlags().VisitAll(func(f *pflag.Flag) { f.Hidden = true })
		full(cmd, args)
		fmt.Fprintf(cmd.OutOrStdout(), "\n\"%s --help\" lists the global flags, such as --endpoints.\n", root.Name())
	})
}
