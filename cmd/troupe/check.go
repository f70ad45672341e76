package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"troupe/cmd/node"
)

// runCheck is `troupe check`: it judges flags, variables and the configuration file as a start would. It binds no port
// and writes no file, not even the log, so it can run beside the member.
func runCheck(args, environ []string, stdout, stderr io.Writer) int {
	o, err := parse(args, environ)
	if errors.Is(err, errHelp) {
		printHelp(stdout)
		return exitOK
	}
	if err == nil {
		err = cmp.Or(o.checkBootstrap(), o.checkCredentials()) // a member with data would start, without its backup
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
