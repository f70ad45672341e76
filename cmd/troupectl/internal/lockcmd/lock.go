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
	// revokedGrace is the time from SIGTERM to SIGKILL if the lock is gone already, so that a rival may be running.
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
	cmd.ValidArgsFunction = nil // COMMAND and its arguments may be files
	cmd.Flags().Int64Var(&seconds, "ttl", lockSeconds, "`seconds` until the lock of a holder that has died is free")
	return cli.DetailedExits(cli.Offer(cmd, cli.FormatFields, cli.FormatProtobuf))
}

// positiveOr reads --ttl as etcdctl does, for which a value below 1 means the default.
func positiveOr(seconds, fallback int64) int64 {
	if seconds > 0 {
		return seconds
	}
	return fallback
}

// run runs a command for as long as the lock is certain, and passes signals on to it.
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
