package cli

import (
	"errors"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// The exit statuses of etcdctl, other than 0 and 1.
const (
	ExitConnection = 2
	ExitInput      = 3
	ExitFormat     = 4
	ExitUsage      = 128
)

const detailedExits = "detailed-exits"

type exitError struct {
	error
	status int
}

func (e exitError) Unwrap() error { return e.error }

// WithExit attaches an exit status to an error. The status is used only by commands marked with DetailedExits. A nil
// error stays nil.
func WithExit(status int, err error) error {
	if err == nil {
		return nil
	}
	return exitError{rpctypes.Error(err), status}
}

// Usage returns an error about a command's arguments.
func Usage(message string) error { return WithExit(ExitUsage, errors.New(message)) }

// DetailedExits makes a command and its subcommands use etcdctl's exit statuses, as attached by WithExit. All other
// commands exit with 1 for those errors, and must keep doing so for compatibility.
func DetailedExits(cmd *cobra.Command) *cobra.Command {
	annotate(cmd, detailedExits)
	return cmd
}

func exitStatus(cmd *cobra.Command, err error) int {
	if exit, ok := errors.AsType[exitError](err); ok && annotated(cmd, detailedExits) {
		return exit.status
	}
	return 1
}
