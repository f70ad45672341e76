package inspect

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/memberlist"
	"troupe/proto/urltext"
)

// clusterFlag adds --cluster. The function it returns lists the endpoints to ask, and the address to print for each.
func clusterFlag(e *cli.Env, cmd *cobra.Command) func(context.Context) (endpoints, printed []string, _ error) {
	all := cmd.Flags().Bool("cluster", false, "ask every started member, through --endpoints or at its first client URL")
	return func(ctx context.Context) (endpoints, printed []string, _ error) {
		if !*all {
			return e.Endpoints(), e.Endpoints(), e.AskPassword(ctx)
		}
		if err := e.OneCluster(ctx); err != nil {
			return nil, nil, err
		}
		list, err := cli.Call(ctx, e, e.AnyMember,
			func(ctx context.Context, c *clientv3.Client) (*clientv3.MemberListResponse, error) {
				return c.MemberList(ctx, clientv3.WithSerializable())
			})
		if err != nil {
			return nil, nil, err
		}
		slices.SortFunc(list.Members, func(a, b *pb.Member) int { return cmp.Compare(a.Name, b.Name) })
		forwarded := memberlist.Forwarded(ctx, e, list.Members)
		for _, m := range list.Members {
			if len(m.ClientURLs) > 0 {
				dialled, name := addresses(list.Members, m, forwarded[m.ID])
				endpoints = append(endpoints, dialled)
				printed = append(printed, name)
			}
		}
		if len(endpoints) == 0 { // the cluster has never had a quorum
			return e.Endpoints(), e.Endpoints(), nil
		}
		return endpoints, printed, nil
	}
}

// addresses returns where to ask a member, and what to print for it. Only a forwarded address is known to lead to this
// member. Another may answer at the first client URL, so that is printed as it is.
func addresses(members []*pb.Member, m *pb.Member, forwarded string) (dialled, printed string) {
	if forwarded == "" {
		first := urltext.Plain(m.ClientURLs[0])
		return first, first
	}
	return forwarded, memberlist.Printed(members, m.ClientURLs, forwarded)
}

// forEach asks all endpoints concurrently and joins their errors.
func forEach(endpoints []string, ask func(i int) error) error {
	failures := make([]error, len(endpoints))
	cli.Each(endpoints, func(i int, _ string) { failures[i] = ask(i) })
	return errors.Join(failures...)
}
