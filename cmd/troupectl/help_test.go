package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestHelp_ListsSwitchesPlainlyAndFitsItsWidth(t *testing.T) {
	var check func(cmd *cobra.Command)
	check = func(cmd *cobra.Command) {
		cmd.InitDefaultHelpFlag()
		help := cmd.Long + "\n" + cmd.UsageString()
		if !strings.Contains(help, "-h, --help ") {
			t.Errorf("%s does not list --help:\n%s", cmd.CommandPath(), help)
		}
		for line := range strings.SplitSeq(help, "\n") {
			if len(line) > 120 || strings.Contains(line, "true|false") || strings.Contains(line, "(default false)") {
				t.Errorf("%s: %s", cmd.CommandPath(), line)
			}
		}
		for _, child := range cmd.Commands() {
			check(child)
		}
	}
	root, _ := newRoot()
	check(root)
}
