package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"

	"troupe/cmd/troupe/internal/dev"
)

const devUsage = `Usage: troupe dev [flags] [-- member flags]

Starts a cluster for development on 127.0.0.1, one process per member. A member
that is killed stays down until troupe dev receives SIGUSR1. Ctrl-C stops all
members and keeps the data. Flags after -- go to every member; ETCD_* and
TROUPE_* variables are ignored.

`

// devReservedFlags cannot be passed to the members of `troupe dev`. Each of them must differ between the members, or
// would replace or split the cluster that the command sets up.
var devReservedFlags = []string{
	"name", "data-dir", "wal-dir", "listen-client-urls", "advertise-client-urls", "listen-peer-urls",
	"initial-advertise-peer-urls", "listen-client-http-urls", "listen-metrics-urls", "debug-listen-urls",
	"initial-cluster", "initial-cluster-state", "force-new-cluster", flagConfigFile, "version",
}

// runDev runs the dev sub-command and returns its exit code.
func runDev(args, environ []string, stdout, stderr io.Writer) int {
	config, err := parseDev(args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprint(stdout, devUsage)
		devFlagSet(&config).VisitAll(func(f *flag.Flag) { printFlag(stdout, f) })
		return exitOK
	case errors.Is(err, errHelp): // --help was given after "--", among the member flags
		printHelp(stdout)
		return exitOK
	case err != nil:
		fmt.Fprintln(stderr, "troupe dev:", err)
		return exitUsage
	}
	ctx, stop := untilSignal()
	defer stop()
	if err := dev.Run(ctx, config, withoutFlagVariables(environ), stdout); err != nil {
		fmt.Fprintln(stderr, "troupe dev:", err)
		return exitFailure
	}
	return exitOK
}

func devFlagSet(c *dev.Config) *flag.FlagSet {
	fs := flag.NewFlagSet("troupe dev", flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	fs.IntVar(&c.Members, "members", 3, fmt.Sprintf("Number of members, from 1 to %d.", dev.MembersMax))
	fs.IntVar(&c.BasePort, "base-port", 2379, "First port. Each member takes the next two: client, then peer.")
	fs.StringVar(&c.DataDir, "data-dir", "troupe-dev.etcd", "Directory for the members' data and log files.")
	fs.StringVar(&c.Restore, "restore", "",
		"Backup file, or a stopped member's data directory, to start from. --data-dir must be empty or absent.")
	fs.BoolVar(&c.NoAuth, "no-auth", false,
		"With --restore, turn authentication off in the copy. Every user of this machine can then read it.")
	return fs
}

// parseDev reads and checks the command line, including the member flags.
func parseDev(args []string) (dev.Config, error) {
	const hint = "member flags go after --; see troupe dev --help"
	var c dev.Config
	if i := slices.Index(args, "--"); i >= 0 {
		args, c.MemberFlags = args[:i], args[i+1:]
	}
	fs := devFlagSet(&c)
	if err := fs.Parse(args); err != nil {
		return c, fmt.Errorf("%w (%s)", err, hint)
	}
	if fs.NArg() > 0 {
		return c, fmt.Errorf("unexpected argument %q (%s)", fs.Arg(0), hint)
	}
	if err := c.Validate(); err != nil {
		return c, err
	}
	_, memberSet := newOptions(nil)
	given, err := parseArguments(memberSet, c.MemberFlags)
	if err != nil {
		return c, err
	}
	for _, name := range given {
		if slices.Contains(devReservedFlags, name) {
			return c, fmt.Errorf("--%s cannot be passed to every member; start the members yourself to set it", name)
		}
	}
	_, err = parse(c.Flags(0), nil)
	return c, err
}

// withoutFlagVariables returns environ without the ETCD_* and TROUPE_* variables. Such variables are meant for a single
// member, and a member refuses to start if a variable sets a flag that is also on its command line.
func withoutFlagVariables(environ []string) []string {
	return slices.DeleteFunc(slices.Clone(environ), func(entry string) bool {
		return slices.ContainsFunc(environmentPrefixes, func(prefix string) bool { return strings.HasPrefix(entry, prefix) })
	})
}
