// Package doctor implements troupectl doctor. The function collect reads facts from all members without changing
// anything. The pure function diagnose turns those facts into findings, which are problems with their fixes.
package doctor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/copies"
	"troupe/cmd/troupectl/internal/memberlist"
)

type options struct {
	limits
	sample, hashTimeout time.Duration
	strict              bool
	crlDir              string
	debugEndpoints      []string
	findMembers         FindMembers
}

// FindMembers lists the members to check, with the addresses at which to ask them.
type FindMembers func(context.Context) ([]memberlist.Member, error)

// Command returns the doctor command.
func Command(e *cli.Env) *cobra.Command {
	return newCommand(e, func(ctx context.Context) ([]memberlist.Member, error) {
		return memberlist.Find(ctx, e,
			e.Endpoints())
	})
}

func newCommand(e *cli.Env, find FindMembers) *cobra.Command {
	o := options{findMembers: find}
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check all members for problems and print the fixes",
		Long: "Finds all members from any endpoint and checks quorum, lag, hashes, alarms, quota, disks, peer links,\n" +
			"configuration, versions, certificates, backups, jobs, pauses of the process and load.\n" +
			"For a cluster with etcd members, it says whether they can move to troupe, the next step and the way back.\n" +
			"It changes nothing, and exits with 1 on any finding.",
		Args:              cli.Args(0, 0),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              func(cmd *cobra.Command, _ []string) error { return run(cmd, e, o) },
	}
	f := cmd.Flags()
	f.Uint64Var(&o.lag, "max-lag", 1000, "raft entries that a member may be behind")
	f.UintVar(&o.quotaPercent, "max-quota-percent", 80, "share of its quota at which a database or a prefix is reported")
	f.DurationVar(&o.fsync, "max-fsync", 32*time.Millisecond, "limit for the 99th percentile of WAL fsyncs")
	f.DurationVar(&o.peerLatency, "max-peer-latency", 50*time.Millisecond, "limit for the median peer round trip")
	f.DurationVar(&o.wait, "max-wait", 25*time.Millisecond, "limit for the mean wait of a client behind a heavier one")
	f.DurationVar(&o.pause, "max-pause", 0, "limit for a pause of a member's process in the last ten minutes")
	f.DurationVar(&o.certificate, "min-cert-validity", 30*24*time.Hour, "report certificates that expire sooner")
	f.DurationVar(&o.sample, "sample", time.Second, "time between the two samples of each member")
	f.DurationVar(&o.hashTimeout, "hash-timeout", time.Minute,
		"time for comparing hashes, which reads each whole database; 0 skips it")
	f.BoolVar(&o.strict, "strict", false, "also fail if a check is incomplete")
	f.StringVar(&o.crlDir, "crl-dir", "",
		"a member's `folder` from init, whose revocation lists all members must have loaded")
	f.StringSliceVar(&o.debugEndpoints, "debug-endpoints", nil,
		"`URLs` of the members' debug pages, if they are not on the client ports")
	return cmd
}

func run(cmd *cobra.Command, e *cli.Env, o options) error {
	if min(o.fsync, o.wait, o.pause, o.peerLatency, o.certificate, o.sample, o.hashTimeout) < 0 {
		return errors.New("durations must not be negative")
	}
	if o.quotaPercent < 1 || o.quotaPercent > 100 {
		return errors.New("--max-quota-percent must be between 1 and 100")
	}
	lists, err := readRevocationLists(o.crlDir)
	if err != nil {
		return err
	}
	if err := e.AskPassword(cmd.Context()); err != nil {
		return err
	}
	f, err := collect(cmd.Context(), e, o)
	if err != nil {
		return err
	}
	f.revocationLists = lists
	f.flags = connectionFlags(cmd)
	f.token = copies.NewToken()
	for _, name := range []string{"cert", "cacert"} {
		if path := cmd.Flag(name).Value.String(); path != "" {
			f.ownCertificates = append(f.ownCertificates, certificateFile(path))
		}
	}
	f.tryPeerPorts(cmd.Context(), cmd.Flag("cert").Value.String(), cmd.Flag("key").Value.String())
	r := diagnose(f, o.limits)
	for i := range r.Findings {
		r.Findings[i].Fix = cli.CompleteSuggestions(cmd, r.Findings[i].Fix)
	}
	for i := range r.Checks {
		r.Checks[i].Note = cli.CompleteSuggestions(cmd, r.Checks[i].Note)
	}
	if err := cli.Print(e, r, r.write); err != nil {
		return err
	}
	if names := r.checksWith(failed); len(names) > 0 {
		return fmt.Errorf("failed checks: %s", strings.Join(names, ", "))
	}
	if names := r.checksWith(incomplete); o.strict && len(names) > 0 {
		return fmt.Errorf("incomplete checks: %s", strings.Join(names, ", "))
	}
	return nil
}

// connectionFlags returns the flags that a command printed by doctor needs in order to connect as doctor did. The
// values come from doctor's own flags or environment variables. The caller adds --endpoints. The password and the token
// are left out. So are the TLS settings that come from environment variables, because the user's shell still has those.
func connectionFlags(cmd *cobra.Command) (flags []string) {
	for _, name := range []string{
		"cacert", "cert", "key", "insecure-skip-tls-verify", "insecure-transport", "dial-timeout", "user",
	} {
		flag := cmd.Flag(name)
		value := flag.Value.String()
		if name == "user" {
			// Strip the password. If ETCDCTL_USER has a password for this user, leave out --user altogether, because the flag
			// would override the variable and so lose the password.
			value, _, _ = strings.Cut(value, ":")
			if strings.HasPrefix(os.Getenv("ETCDCTL_USER"), value+":") {
				continue
			}
		}
		inherited := !flag.Changed && name != "user" && name != "dial-timeout"
		if value != flag.DefValue && !inherited {
			flags = append(flags, "--"+name+"="+value)
		}
	}
	return flags
}
