// Command troupe is the daemon: one member of a cluster that speaks etcd's v3 protocol. It reads flags, environment and
// configuration file, sets up the log, and runs a node until it is told to stop. `troupe dev` runs a local cluster.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"troupe/cmd/internal/fatal"
	"troupe/cmd/node"
	"troupe/cmd/troupe/internal/dev"
	"troupe/cmd/troupe/internal/hangup"
	"troupe/proto/printable"
)

// Exit codes: a command line that cannot be read is told apart from every other failure, as by etcd and the flag
// package.
const (
	exitOK      = 0
	exitFailure = 1
	exitUsage   = 2
)

func main() {
	// Otherwise the Go runtime ends the process when the reader of stdout or stderr has exited.
	signal.Ignore(syscall.SIGPIPE)
	os.Exit(run(os.Args[1:], os.Environ(), os.Stdout, os.Stderr))
}

func run(args, environ []string, stdout, stderr io.Writer) int {
	if len(args) > 0 {
		switch args[0] {
		case "dev":
			return runDev(args[1:], environ, stdout, stderr)
		case "check":
			return runCheck(args[1:], environ, stdout, stderr)
		case dev.MemberCommand:
			go dev.ExitWithSupervisor()
			args = args[1:]
		}
	}
	if len(args) > 0 && subcommands[args[0]] != "" {
		fmt.Fprintf(stderr, "troupe: the sub-command %q of etcd is not provided: %s\n", args[0], subcommands[args[0]])
		return exitUsage
	}
	o, err := parse(args, environ)
	switch {
	case errors.Is(err, errHelp):
		printHelp(stdout)
		return exitOK
	case err != nil:
		return refuse(o, err, stderr)
	case o.version:
		printVersion(stdout)
		return exitOK
	}
	if err := o.checkBootstrap(); err != nil {
		return refuse(o, err, stderr)
	}
	warnOfPurge(o, "/")
	sink, err := newLogSink(&o.log)
	if err != nil {
		return refuse(o, err, stderr)
	}
	defer sink.close()
	level := newLogLevel(o.log.level)
	log := newLogger(sink, level)
	for _, n := range o.notes {
		line := log.Info()
		for _, f := range n.facts {
			line = line.Str(f.key, f.value)
		}
		line.Msg(n.text)
	}
	for _, w := range o.warnings {
		log.Warn().Msg(w)
	}
	return serve(o, sink, log, level)
}

// printProblems prints the warnings, which may explain the error, and then any error.
func printProblems(o *options, err error, stderr io.Writer) {
	for _, w := range o.warnings {
		fmt.Fprintln(stderr, "troupe: warning: "+printable.String(w))
	}
	if err == nil {
		return
	}
	for line := range strings.SplitSeq(findSystemd().explain(err).Error(), "\n") {
		fmt.Fprintln(stderr, "troupe: "+printable.String(line))
	}
}

// refuse says why nothing is started.
func refuse(o *options, err error, stderr io.Writer) int {
	printProblems(o, err, stderr)
	if o.failureLevel(err) == zerolog.FatalLevel {
		if sink, sinkErr := newLogSink(&o.log); sinkErr == nil {
			defer sink.close()
			o.logFailure(newLogger(sink, newLogLevel(o.log.level)), err)
		}
	}
	return refusalStatus(err)
}

func refusalStatus(err error) int {
	if errors.As(err, &usageError{}) {
		return exitUsage
	}
	return exitFailure
}

// failureLevel is the level at which the end of the process is logged. Package fatal has the rule.
func (o *options) failureLevel(err error) zerolog.Level {
	// With TLS keys or variables that etcd does not read, troupe's failure says nothing about what etcd would do.
	if fatal.Is(err) && len(o.topLevelTLS) == 0 && !o.misspelledVariable {
		return zerolog.FatalLevel
	}
	return zerolog.ErrorLevel
}

func (o *options) logFailure(log zerolog.Logger, err error) {
	log.WithLevel(o.failureLevel(err)).Err(findSystemd().explain(err)).Msg("troupe stops")
}

// untilSignal returns a context that ends on SIGTERM or SIGINT.
func untilSignal() (context.Context, context.CancelFunc) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	// A second signal ends the process at once: whoever sends it does not want to wait for the drain, and a member may
	// end at any moment.
	context.AfterFunc(ctx, stop)
	return ctx, stop
}

// serve runs the node until a signal or a failure ends it.
func serve(o *options, sink *logSink, log zerolog.Logger, level *logLevel) int {
	ctx, stop := untilSignal()
	defer stop()
	ctx, hangUp := context.WithCancel(ctx) // a SIGTERM that follows a hangup is still the first
	defer hangUp()
	quotas := newQuotaReloader(o, log)
	hangups := hangup.Start(log, sink.reopen, quotas.reload, hangUp)
	defer hangups.Stop()
	manager := findSystemd()
	displaces := mayDisplaceEtcd(o.dataDir())
	// Beside the start, because the backups may be on a mount that hangs.
	go manager.checkBackupDirs(o, func(err error) { log.Warn().Err(err).Msg("backups cannot be written") })
	registry := prometheus.NewRegistry()
	registry.MustRegister(o.bootstrapGauge(), o.openPeerPortGauge())
	seams := node.Seams{
		Registry:     registry,
		Log:          log,
		LogLevel:     level,
		LogDropped:   sink.Dropped,
		BeforeExit:   sink.close,
		Waiting:      manager.showWaiting,
		TLSLoaded:    hangups.TLSLoaded,
		StoreStarted: quotas.attach,
		FoundingSlip: o.checkOpenBootstrap(),
		Ready: func() {
			// An error only says that nobody supervises us through the socket.
			_, _ = daemon.SdNotify(false, daemon.SdNotifyReady+"\nSTATUS=")
		},
	}
	if err := node.Run(ctx, o.node, seams); err != nil {
		o.logFailure(log, err)
		return manager.exitStatus(err, displaces)
	}
	if ctx.Err() == nil {
		// Only a removed member stops cleanly without a signal. It may never have been ready, and systemd restarts a
		// service that exits before READY=1, whatever its status. etcd sends it too.
		_, _ = daemon.SdNotify(false, daemon.SdNotifyReady+"\nSTATUS=This member was removed from its cluster")
	}
	return exitOK
}

// subcommands are those of etcd that troupe does not have, with what to do instead.
var subcommands = map[string]string{
	"gateway":    "keep `etcd gateway`, which works in front of troupe, or use any TCP proxy",
	"grpc-proxy": "keep `etcd grpc-proxy`, which works in front of troupe",
}
