package main

import (
	"runtime/debug"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/cli"
)

// memoryShare is the fraction of a container's memory limit that the Go runtime may use. The rest is left for the pages
// of database files.
const memoryShare = 0.8

// limitMemory sets Go's memory limit, so that the garbage collector runs before the container's limit is reached. A
// lower GOMEMLIMIT stays in force.
func limitMemory() {
	container, err := memlimit.FromCgroup()
	usable := float64(container) * memoryShare
	if err == nil && usable < float64(debug.SetMemoryLimit(-1)) {
		debug.SetMemoryLimit(int64(usable))
	}
}

// sleepCommand returns a hidden command that the Helm chart uses as its preStop hook. The image has no sleep program,
// and Kubernetes has a built-in sleep action only since 1.30.
func sleepCommand() *cobra.Command {
	return &cobra.Command{
		Use: "sleep DURATION", Short: "Wait, for example for 5s", Args: cli.Args(1, 1), Hidden: true,
		PersistentPreRun: func(*cobra.Command, []string) {}, // skip the root command's setup; sleep needs no cluster
		RunE: func(cmd *cobra.Command, args []string) error {
			duration, err := time.ParseDuration(args[0])
			if err != nil {
				return err
			}
			select {
			case <-time.After(duration):
			case <-cmd.Context().Done():
			}
			return cmd.Context().Err()
		},
	}
}
