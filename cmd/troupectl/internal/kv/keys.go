// Package kv implements troupectl's commands for keys. put, get, del, txn and watch have the same flags and output as
// in etcdctl. The package also has history, ls, find and who-can.
package kv

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/values"
)

// unbounded is both the lowest key and the range end that means "no end".
const unbounded = "\x00"

// selection holds the flags that turn a key into a range.
type selection struct{ prefix, fromKey bool }

func (s *selection) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&s.prefix, "prefix", false, "all keys that begin with KEY")
	cmd.Flags().BoolVar(&s.fromKey, "from-key", false, "KEY and all keys that sort after it")
}

// bounds returns the key and the range end that the arguments KEY [END] select, given the flags --prefix and
// --from-key.
func (s *selection) bounds(args []string) (key, end string, err error) {
	key, open := args[0], s.prefix || s.fromKey
	switch {
	case s.prefix && s.fromKey, open && len(args) > 1:
		return "", "", errors.New("use only one of END, --prefix and --from-key")
	case key == "" && open:
		return unbounded, unbounded, nil
	case key == "":
		return "", "", errors.New(`the key is empty; "" --prefix selects all keys`)
	case s.prefix:
		end = clientv3.GetPrefixRangeEnd(key)
	case s.fromKey:
		end = unbounded
	case len(args) > 1:
		end = args[1]
	}
	return key, end, nil
}

// options collects the options of a request.
type options []clientv3.OpOption

func (o *options) addIf(wanted bool, option clientv3.OpOption) {
	if wanted {
		*o = append(*o, option)
	}
}

// printPairs writes each key and each value on a line of its own. It skips nil pairs.
func printPairs(e *cli.Env, w io.Writer, pairs ...*mvccpb.KeyValue) {
	for _, pair := range pairs {
		if pair != nil {
			fmt.Fprintln(w, e.Bytes(pair.Key))
			fmt.Fprintln(w, e.Value(pair.Value))
		}
	}
}

// decodePairs replaces the value of each pair with its decoded form. It skips nil pairs.
func decodePairs(ctx context.Context, e *cli.Env, display *values.Display, pairs ...*mvccpb.KeyValue) {
	for _, pair := range pairs {
		if pair != nil {
			pair.Value = display.Value(ctx, e, pair.Key, pair.Value)
		}
	}
}
