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

// clusterFlag adds the flag --cluster to cmd. The returned function lists the endpoints to ask, and the address to
// print for each of them.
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
		if len(endpoints) == 0 { // no member has published a client URL, so the cluster has never had a quorum
			return e.Endpoints(), e.Endpoints(), nil
		}
		return endpoints, printed, nil
	}
}

// addresses returns the address at which to ask m, and the address to print for m. forwarded is an address from
// --endpoints that is known to lead to m, or "".
//
// With a forwarded address, memberlist.Printed chooses what to print, and prefers an advertised URL that other machines
// can use. Without one, m is asked at its first client URL. That URL is printed unchanged, because another member may
// respond there.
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
