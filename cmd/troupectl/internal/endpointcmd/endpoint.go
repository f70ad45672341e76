// Package endpointcmd implements the endpoint commands, with etcdctl's arguments, output and exit statuses.
package endpointcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/actors"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/proto/urltext"
)

// Command returns the endpoint command.
func Command(e *cli.Env) *cobra.Command {
	s := &survey{env: e}
	hash := cli.Leaf("hashkv", "Print a hash of each endpoint's keys and their history", 0, 0, s.hash)
	hash.Flags().Int64Var(&s.revision, "rev", 0, "hash up to this revision, so that the results can be compared")
	cmd := cli.Parent("endpoint", "Print each endpoint's health, status or hash, for scripts",
		cli.Leaf("health", "Fail unless each endpoint has a quorum and no alarm is raised", 0, 0, s.health),
		cli.Leaf("status", "Print each endpoint's versions, sizes and raft state; -w table names the columns", 0, 0,
			s.status),
		hash)
	cmd.PersistentFlags().BoolVar(&s.cluster, "cluster", false, "ask every client URL in the member list")
	return cli.DetailedExits(cli.Offer(cmd, cli.FormatFields))
}

// survey holds the flags of the endpoint commands.
type survey struct {
	env      *cli.Env
	cluster  bool
	revision int64
}

// endpoints returns the addresses to ask. Those are --endpoints or, with --cluster, all client URLs in the member list.
// Reading the member list here needs no quorum.
func (s *survey) endpoints(ctx context.Context) ([]string, error) {
	if !s.cluster {
		return s.env.Endpoints(), nil
	}
	r, err := cli.Call(ctx, s.env, s.env.AnyMember,
		func(ctx context.Context, c *clientv3.Client) (*clientv3.MemberListResponse, error) {
			return c.MemberList(ctx, clientv3.WithSerializable())
		})
	if err != nil {
		return nil, err
	}
	var urls []string
	for _, m := range r.Members {
		urls = append(urls, urltext.PlainAll(m.ClientURLs)...)
	}
	if len(urls) == 0 {
		return nil, errors.New("the member list has no client URLs yet; name the members in --endpoints, without --cluster")
	}
	return urls, nil
}

// endpointResponse is the response of one endpoint. The same value is encoded for the JSON output.
type endpointResponse interface {
	row() []string
	fields(cli.Fields)
}

type question func(ctx context.Context, c pb.MaintenanceClient, endpoint string) (endpointResponse, error)

// report calls ask for all endpoints concurrently, and prints the responses in the order of the endpoints. It returns
// an error if any endpoint has failed.
func (s *survey) report(ctx context.Context, columns []string, ask question) error {
	endpoints, err := s.endpoints(ctx)
	if err != nil {
		return err
	}
	responses := make([]endpointResponse, len(endpoints))
	failures := make([]error, len(endpoints))
	cli.Each(endpoints, func(i int, endpoint string) { responses[i], failures[i] = s.askOne(ctx, endpoint, ask) })
	var received []endpointResponse
	for i, a := range responses {
		if failures[i] == nil {
			received = append(received, a)
		}
	}
	failure := errors.Join(failures...)
	if len(received) == 0 && errors.Is(failure, rpctypes.ErrAuthFailed) {
		return failure
	}
	return errors.Join(failure, show(s.env, columns, received))
}

func (s *survey) askOne(ctx context.Context, endpoint string, ask question) (endpointResponse, error) {
	client, err := s.connect(ctx, endpoint)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ctx, cancel := s.env.Timeout(ctx)
	defer cancel()
	a, err := ask(ctx, pb.NewMaintenanceClient(client.ActiveConnection()), endpoint)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", endpoint, rpctypes.Error(err))
	}
	return a, nil
}

const redialDelay = 200 * time.Millisecond

// connect connects to one endpoint. It retries an unreachable endpoint until --command-timeout has passed, because
// scripts use the endpoint commands to wait for a member that is starting.
func (s *survey) connect(ctx context.Context, endpoint string) (*clientv3.Client, error) {
	limited, cancel := s.env.Timeout(ctx)
	defer cancel()
	for {
		client, err := s.env.Member(ctx, endpoint)
		found, unreachable := errors.AsType[*cli.Finding](err)
		if !unreachable {
			return client, cli.WithExit(cli.ExitConnection, err)
		}
		if found.BadCertificate || actors.Pause(limited, redialDelay) != nil {
			return nil, err
		}
	}
}

func show(e *cli.Env, columns []string, responses []endpointResponse) error {
	rows := [][]string{columns}
	for _, a := range responses {
		rows = append(rows, a.row())
	}
	return cli.Show(e, responses, cli.Forms{
		Text: func(w io.Writer) {
			if e.Tabular() {
				cli.Table(w, rows)
				return
			}
			for _, row := range rows[1:] {
				fmt.Fprintln(w, e.Data(strings.Join(row, ", ")))
			}
		},
		Fields: func(f cli.Fields) {
			for _, a := range responses {
				a.fields(f)
				f.EndItem()
			}
		},
	})
}
