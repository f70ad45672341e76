package cli

import (
	"fmt"
	"strings"
	"sync"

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

// helpColumns is the width at which the help wraps a flag's description.
const helpColumns = 120

// addFlagHelp writes a map that cobra shares among all commands.
var addFlagHelp = sync.OnceFunc(func() { cobra.AddTemplateFunc("flagHelp", flagHelp) })

// tidyFlagHelp changes how the help of all commands lists flags.
func tidyFlagHelp(root *cobra.Command) {
	addFlagHelp()
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), "Flags.FlagUsages", "Flags | flagHelp"))
}

// plainSwitch hides the method IsBoolFlag, for which pflag would list a switch as --name[=true|false].
type plainSwitch struct{ pflag.Value }

func flagHelp(flags *pflag.FlagSet) string {
	listed := pflag.NewFlagSet("", pflag.ContinueOnError)
	listed.SortFlags = flags.SortFlags
	flags.VisitAll(func(f *pflag.Flag) {
		shown := *f
		if f.Value.Type() == "bool" {
			shown.Value = plainSwitch{f.Value}
		}
		listed.AddFlag(&shown)
	})
	return listed.FlagUsagesWrapped(helpColumns)
}
