package cli

import (
	"fmt"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// shortenHelp leaves the global flags out of each subcommand's help, where they would scroll the subcommand's own flags
// off the screen. It is used only if the output is a terminal, so scripts and pagers get the full help.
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

// addFlagHelp registers the template function flagHelp. It runs only once, because it writes to a global map in cobra.
var addFlagHelp = sync.OnceFunc(func() { cobra.AddTemplateFunc("flagHelp", flagHelp) })

// tidyFlagHelp makes the help of all commands list their flags with flagHelp.
func tidyFlagHelp(root *cobra.Command) {
	addFlagHelp()
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), "Flags.FlagUsages", "Flags | flagHelp"))
}

// plainSwitch wraps a boolean flag's value to hide its method IsBoolFlag. With that method, pflag's help would list the
// flag as --name[=true|false] instead of --name.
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
