// Package authcmd implements troupectl's user, role and auth commands, with etcdctl's arguments, output and exit
// statuses.
package authcmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"

	"troupe/cmd/troupectl/internal/cli"
)

// response is what the responses of the Auth service have in common.
type response interface {
	proto.Message
	GetHeader() *pb.ResponseHeader
}

type request func(context.Context, *clientv3.Client) (response, error)

func parent(name, short string, children ...*cobra.Command) *cobra.Command {
	return cli.DetailedExits(cli.Offer(cli.Parent(name, short, children...), cli.FormatFields, cli.FormatProtobuf))
}

// change makes a request whose response has only a header, and prints outcome.
func change(ctx context.Context, e *cli.Env, outcome string, do request) error {
	r, err := cli.Call(ctx, e, e.Admin, do)
	if err != nil {
		return err
	}
	return show(e, r, []string{e.Data(outcome)}, func(cli.Fields) {})
}

// show prints a response in the format of -w. lines is the plain text output. For -w fields, the function fields writes
// the fields that follow the response's header.
func show(e *cli.Env, r response, lines []string, fields func(cli.Fields)) error {
	return cli.Show(e, r, cli.Forms{
		Protobuf: r,
		Text: func(w io.Writer) {
			for _, line := range lines {
				fmt.Fprintln(w, line)
			}
		},
		Fields: func(f cli.Fields) {
			f.Header(r.GetHeader())
			fields(f)
		},
	})
}

func showNames(e *cli.Env, r response, field string, names []string) error {
	var lines []string
	for _, name := range names {
		lines = append(lines, e.Data(name))
	}
	return show(e, r, lines, func(f cli.Fields) { f.Quoted(field, names...) })
}
