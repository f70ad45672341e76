package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"troupe/cmd/node"
)

// runCheck implements `troupe check`, which validates the flags, variables and configuration file as a start would. It
// binds no port and writes no file, not even the log, so it can run beside a running member.
func runCheck(args, environ []string, stdout, stderr io.Writer) int {
	o, err := parse(args, environ)
	if errors.Is(err, errHelp) {
		printHelp(stdout)
		return exitOK
	}
	if err == nil {
		// Always check the credentials. With bad ones, a member that has data would start, but without its backup.
		err = cmp.Or(o.checkBootstrap(), o.checkCredentials())
		if warning := node.RetentionWarning(&o.node); warning != "" {
			o.warnings = append(o.warnings, warning)
		}
	}
	printProblems(o, err, stderr)
	if err != nil {
		return refusalStatus(err)
	}
	fmt.Fprintln(stdout, "The settings are valid. The data, the ports and the TLS files were not checked.")
	return exitOK
}
