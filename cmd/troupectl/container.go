package main

import (
	"runtime/debug"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/cli"
)

// memoryShare is the part of a container's memory limit that Go may use. The rest is for the database's pages.
const memoryShare = 0.8

// limitMemory makes the collector run before the container's limit is reached. A lower GOMEMLIMIT stays in force.
func limitMemory() {
	container, err := memlimit.FromCgroup()
	usable := float64(container) * memoryShare
	if err == nil && usable < float64(debug.SetMemoryLimit(-1)) {
		debug.SetMemoryLimit(int64(usable))
	}
}

// sleepCommand is the chart's preStop hook. The image has no sleep, and Kubernetes has its own only since 1.30.
func sleepCommand() *cobra.Command {
	return &cobra.Command{
		Use: "sleep DURATION", Short: "Wait, for example for 5s", Args: cli.Args(1, 1), Hidden: true,
		PersistentPreRun: func(*cobra.Command, []string) {}, // it connects to nothing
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
