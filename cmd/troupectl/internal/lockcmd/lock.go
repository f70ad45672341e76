package lockcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/guard"
)

const (
	lockSeconds = 10
	// revokedGrace is the time between SIGTERM and SIGKILL if the lease was revoked or the key deleted. It is short,
	// because the next owner of the lock may already be running.
	revokedGrace = time.Second
)

// Lock returns the lock command.
func Lock(e *cli.Env) *cobra.Command {
	var seconds int64
	cmd := cli.Leaf("lock NAME [-- COMMAND [ARG...]]", "Hold a lock, or run a command under it", 1, math.MaxInt,
		func(ctx context.Context, args []string) error {
			c := claim{name: args[0], seconds: positiveOr(seconds, lockSeconds)}
			if len(args) == 1 {
				return c.hold(ctx, e)
			}
			return c.whileFirst(ctx, e, func(s *session, own *clientv3.GetResponse) error {
				return s.run(ctx, args[1:], own)
			})
		})
	cmd.Long = `Waits for the lock NAME. Without COMMAND, prints the lock's key and holds it until interrupted.

COMMAND runs without standard input, and its exit status becomes troupectl's. It gets these variables:
  ETCD_LOCK_KEY         the lock's key
  ETCD_LOCK_REV         the store's revision when the lock was won
  TROUPE_FENCING_TOKEN  the key's create revision, which is higher for each later owner

If the lease cannot be renewed, COMMAND and its children get SIGTERM, and then SIGKILL before the lease can
expire. If it is revoked, they get SIGTERM at once and SIGKILL after a second. troupectl then exits with 1.`
	cmd.Example = "  troupectl lock /locks/report -- sh -c 'echo $TROUPE_FENCING_TOKEN'"
	cmd.ValidArgsFunction = nil // let the shell complete file names for COMMAND and its arguments
	cmd.Flags().Int64Var(&seconds, "ttl", lockSeconds, "`seconds` until the lock of a holder that has died is free")
	return cli.DetailedExits(cli.Offer(cmd, cli.FormatFields, cli.FormatProtobuf))
}

// positiveOr returns seconds, or fallback if seconds is below 1. That is how etcdctl interprets --ttl.
func positiveOr(seconds, fallback int64) int64 {
	if seconds > 0 {
		return seconds
	}
	return fallback
}

// run runs command, and stops it as soon as the session can no longer be sure that it holds the lock. It passes signals
// on to the command. own is a read of the lock's key.
func (s *session) run(ctx context.Context, command []string, own *clientv3.GetResponse) error {
	signals := make(chan os.Signal, 1)
	guard.Notify(signals)
	defer signal.Stop(signals)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	process, err := guard.Start(command, []string{
		"ETCD_LOCK_KEY=" + s.key(),
		fmt.Sprint("ETCD_LOCK_REV=", own.Header.Revision),
		fmt.Sprint("TROUPE_FENCING_TOKEN=", own.Kvs[0].CreateRevision),
	}, s.term.Load().killAt())
	if err != nil {
		return err
	}
	for {
		select {
		case <-s.renewed:
			process.Extend(s.term.Load().killAt())
		case received := <-signals:
			process.Relay(received.(syscall.Signal))
		case <-s.alive.Done():
			grace := time.Until(s.term.Load().killAt())
			if errors.Is(s.lost(), errEnded) {
				grace = min(grace, revokedGrace)
			}
			process.Stop(grace)
			return fmt.Errorf("stopped %s: %w", command[0], s.lost())
		case err := <-process.Done:
			if exit, ok := errors.AsType[*exec.ExitError](err); ok {
				err = cli.WithExit(exit.ExitCode(), fmt.Errorf("%s: %w", command[0], err))
			}
			return cmp.Or(s.lost(), err)
		}
	}
}
