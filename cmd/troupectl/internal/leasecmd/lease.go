// Package leasecmd implements the lease commands, with etcdctl's arguments, output and exit statuses.
package leasecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/actors"
	"troupe/cmd/troupectl/internal/cli"
)

// Command returns the lease command.
func Command(e *cli.Env) *cobra.Command {
	l := &leases{env: e}
	remaining := cli.Leaf("timetolive ID", "Print the seconds that a lease has left", 1, 1, withID(l.timeToLive))
	remaining.Flags().BoolVar(&l.keys, "keys", false, "also print its keys")
	renew := cli.Leaf("keep-alive ID", "Renew a lease until it is revoked, or until Ctrl-C", 1, 1, withID(l.keepAlive))
	renew.Flags().BoolVar(&l.once, "once", false, "renew it once, and fail if it has ended")
	cmd := cli.Parent("lease", "Grant, renew, inspect and revoke leases",
		cli.Leaf("grant SECONDS", "Create a lease, and print its ID for put --lease", 1, 1, l.grant),
		cli.Leaf("revoke ID", "End a lease, which deletes its keys", 1, 1, withID(l.revoke)),
		cli.Leaf("list", "Print the IDs of all leases", 0, 0, l.list),
		remaining, renew)
	return cli.DetailedExits(cli.Offer(cmd, cli.FormatFields))
}

// leases holds the flags of the lease commands.
type leases struct {
	env        *cli.Env
	keys, once bool
}

func withID(run func(context.Context, clientv3.LeaseID) error) func(context.Context, []string) error {
	return func(ctx context.Context, args []string) error {
		id, err := strconv.ParseInt(args[0], 16, 64)
		if err != nil {
			return cli.Usage(fmt.Sprintf(`%q is not a hexadecimal lease ID; "troupectl lease list" shows them`, args[0]))
		}
		return run(ctx, clientv3.LeaseID(id))
	}
}

func sentence(id clientv3.LeaseID, state string) func(io.Writer) {
	return func(w io.Writer) { fmt.Fprintf(w, "lease %016x %s\n", id, state) }
}

func leaseFields(f cli.Fields, header *pb.ResponseHeader, id clientv3.LeaseID, ttl int64) {
	f.Header(header)
	f.Lease("ID", id)
	f.Int("TTL", ttl)
}

func (l *leases) grant(ctx context.Context, args []string) error {
	seconds, err := strconv.ParseInt(args[0], 10, 64)
	if err != nil {
		return cli.Usage("SECONDS must be a whole number without a unit, such as 60")
	}
	r, err := cli.Call(ctx, l.env, l.env.Writer,
		func(ctx context.Context, c *clientv3.Client) (*clientv3.LeaseGrantResponse, error) {
			return c.Grant(ctx, seconds)
		})
	if err != nil {
		return err
	}
	return cli.Show(l.env, r, cli.Forms{
		Text:   sentence(r.ID, fmt.Sprintf("granted with TTL(%ds)", r.TTL)),
		Fields: func(f cli.Fields) { leaseFields(f, r.ResponseHeader, r.ID, r.TTL) },
	})
}

func (l *leases) revoke(ctx context.Context, id clientv3.LeaseID) error {
	r, err := cli.Call(ctx, l.env, l.env.Writer,
		func(ctx context.Context, c *clientv3.Client) (*clientv3.LeaseRevokeResponse, error) {
			return c.Revoke(ctx, id)
		})
	if err != nil {
		return err
	}
	return cli.Show(l.env, r, cli.Forms{Text: sentence(id, "revoked"), Fields: func(f cli.Fields) { f.Header(r.Header) }})
}

func (l *leases) timeToLive(ctx context.Context, id clientv3.LeaseID) error {
	r, err := cli.Call(ctx, l.env, l.env.Client,
		func(ctx context.Context, c *clientv3.Client) (*clientv3.LeaseTimeToLiveResponse, error) {
			if l.keys {
				return c.TimeToLive(ctx, id, clientv3.WithAttachedKeys())
			}
			return c.TimeToLive(ctx, id)
		})
	if err != nil {
		return cli.WithExit(cli.ExitConnection, err)
	}
	state := fmt.Sprintf("granted with TTL(%ds), remaining(%ds)", r.GrantedTTL, r.TTL)
	if r.TTL < 0 && r.GrantedTTL == 0 {
		state = "already expired"
	} else if l.keys {
		state += l.env.Data(fmt.Sprintf(", attached keys(%s)", r.Keys))
	}
	return cli.Show(l.env, r, cli.Forms{Text: sentence(id, state), Fields: func(f cli.Fields) {
		leaseFields(f, r.ResponseHeader, r.ID, r.TTL)
		f.Int("GrantedTTL", r.GrantedTTL)
		for _, key := range r.Keys {
			f.Quoted("Key", string(key))
		}
	}})
}

func (l *leases) list(ctx context.Context, _ []string) error {
	r, err := cli.Call(ctx, l.env, l.env.Client,
		func(ctx context.Context, c *clientv3.Client) (*clientv3.LeaseLeasesResponse, error) {
			return c.Leases(ctx)
		})
	if err != nil {
		return cli.WithExit(cli.ExitConnection, err)
	}
	return cli.Show(l.env, r, cli.Forms{
		Text: func(w io.Writer) {
			fmt.Fprintln(w, "found", len(r.Leases), "leases")
			for _, lease := range r.Leases {
				fmt.Fprintf(w, "%016x\n", lease.ID)
			}
		},
		Fields: func(f cli.Fields) {
			f.Header(r.ResponseHeader)
			for _, lease := range r.Leases {
				f.Lease("ID", lease.ID)
			}
		},
	})
}

func (l *leases) keepAlive(ctx context.Context, id clientv3.LeaseID) error {
	e := l.env
	client, err := e.Writer(ctx)
	if err != nil {
		return cli.WithExit(cli.ExitConnection, err)
	}
	defer client.Close()
	renewer := &Renewer{Client: client, ID: id}
	limited, cancel := e.Timeout(ctx)
	for {
		r, sent, err := renewer.Renew(limited)
		cancel()
		if errors.Is(err, rpctypes.ErrLeaseNotFound) && !l.once {
			if e.Plain() {
				sentence(id, "expired or revoked.")(e.Out)
			}
			return nil
		}
		if err != nil {
			return cli.WithExit(cli.ExitConnection, e.ExplainNoResponse(ctx, err))
		}
		err = cli.Show(e, r, cli.Forms{
			Text:   sentence(id, fmt.Sprintf("keepalived with TTL(%d)", r.TTL)),
			Fields: func(f cli.Fields) { leaseFields(f, r.ResponseHeader, id, r.TTL) },
		})
		if err != nil || l.once {
			return err
		}
		ttl := time.Duration(r.TTL) * time.Second
		if err := actors.Pause(ctx, ttl/3); err != nil {
			return err
		}
		limited, cancel = context.WithDeadline(ctx, sent.Add(ttl))
	}
}
