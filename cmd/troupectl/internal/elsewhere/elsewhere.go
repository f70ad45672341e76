// Package elsewhere handles the commands of etcdctl and etcdutl that troupectl lacks. Each of them fails with an error
// that names the command to use instead.
package elsewhere

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// Use returns the advice to run a command of etcdctl or etcdutl, including where to get that program.
func Use(command string) string {
	program, _, _ := strings.Cut(command, " ")
	return fmt.Sprintf("use %q\n  %s is part of etcd and works with troupe. troupe's container image has it, the .deb "+
		"and the archives do not:\n  see \"etcdctl and etcdutl\" in docs/installing.md", command, program)
}

// Commands returns the hidden top-level commands.
func Commands() []*cobra.Command {
	return []*cobra.Command{
		Command("check", `use "troupectl doctor" to find problems; for a load test, `+Use("etcdctl check")),
		Command("hashkv", `use "troupectl doctor" to compare running members; for a file, `+Use("etcdutl hashkv")),
		Command("migrate", Use("etcdutl migrate")),
		Command("options", `"troupectl --help" lists the global flags`),
	}
}

// Command returns a hidden command that fails with advice, whatever its arguments and flags are.
func Command(name, advice string) *cobra.Command {
	return &cobra.Command{
		Use: name, Long: advice, Hidden: true, DisableFlagParsing: true,
		PersistentPreRun: func(*cobra.Command, []string) {}, // skip the root's hook, because global flags are not parsed
		RunE: func(cmd *cobra.Command, _ []string) error {
			return errors.New(`there is no "` + cmd.CommandPath() + "\"\n  " + advice)
		},
	}
}
