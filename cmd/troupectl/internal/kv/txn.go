package kv

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
)

// Txn returns the txn command.
func Txn(e *cli.Env) *cobra.Command {
	var interactive bool
	cmd := cli.Leaf("txn", "Compare keys, then write or read, in one atomic step", 0, 0,
		func(ctx context.Context, _ []string) error { return runTxn(ctx, e, interactive) })
	cmd.Long = `Reads three parts from standard input, with an empty line after each: the comparisons, the operations to
run if all are true, and those to run otherwise. Prints SUCCESS or FAILURE and the results. Both exit with 0.

A comparison has the form mod("KEY") = "4". It compares value, version, create, mod or lease (in hexadecimal),
by =, !=, < or >. An operation is a put, get or del with its flags.`
	cmd.Example = `  printf '%s\n\n' 'create("owner") = "0"' 'put owner "Ann Lee"' 'get owner' | troupectl txn`
	cmd.Flags().BoolVarP(&interactive, "interactive", "i", false, "prompt for each part")
	return cli.DetailedExits(cli.Offer(cmd, cli.FormatFields, cli.FormatProtobuf))
}

func runTxn(ctx context.Context, e *cli.Env, interactive bool) error {
	prompts := io.Discard
	if interactive {
		prompts = e.Out
	} else if file, ok := e.In.(*os.File); ok && cli.IsTerminal(file) {
		prompts = e.Err
	}
	t, err := readTransaction(ctx, e, prompts)
	if err != nil {
		return err
	}
	r, err := cli.Call(ctx, e, e.Writer,
		func(ctx context.Context, c *clientv3.Client) (*clientv3.TxnResponse, error) {
			return c.Txn(ctx).If(t.comparisons...).Then(t.success...).Else(t.failure...).Commit()
		})
	if err != nil {
		return err
	}
	return showTxn(e, (*pb.TxnResponse)(r))
}

// txnView is the JSON form of a transaction's response. It is needed because the generated protobuf types have no JSON
// names for the kinds of result.
type txnView struct {
	*pb.TxnResponse
	Responses []wrappedResult `json:"responses,omitempty"`
}

type wrappedResult struct{ Response result }

// result is the result of one operation in a transaction. Exactly one of its fields is set.
type result struct {
	Range  *pb.RangeResponse       `json:"response_range,omitempty"`
	Put    *pb.PutResponse         `json:"response_put,omitempty"`
	Delete *pb.DeleteRangeResponse `json:"response_delete_range,omitempty"`
}

func (r result) forms(e *cli.Env) cli.Forms {
	switch {
	case r.Put != nil:
		return putForms(e, r.Put)
	case r.Delete != nil:
		return deleteForms(e, r.Delete)
	}
	return rangeForms(e, r.Range)
}

func showTxn(e *cli.Env, r *pb.TxnResponse) error {
	view := txnView{TxnResponse: r}
	for _, op := range r.Responses {
		one := result{op.GetResponseRange(), op.GetResponsePut(), op.GetResponseDeleteRange()}
		view.Responses = append(view.Responses, wrappedResult{one})
	}
	outcome := "FAILURE"
	if r.Succeeded {
		outcome = "SUCCESS"
	}
	return cli.Show(e, view, cli.Forms{
		Protobuf: r,
		Text: func(w io.Writer) {
			fmt.Fprintln(w, outcome)
			for _, op := range view.Responses {
				fmt.Fprintln(w)
				op.Response.forms(e).Text(w)
			}
		},
		Fields: func(f cli.Fields) {
			f.Header(r.Header)
			f.Bool("Succeeded", r.Succeeded)
			for _, op := range view.Responses {
				op.Response.forms(e).Fields(f)
			}
		},
	})
}
