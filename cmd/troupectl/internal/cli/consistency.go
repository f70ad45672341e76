package cli

import (
	"errors"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Consistency adds the --consistency flag. The function it returns chooses the connection and options for a read.
func (e *Env) Consistency(cmd *cobra.Command) func() (Connector, []clientv3.OpOption, error) {
	level := cmd.Flags().String("consistency", "l", "l (linearizable), or s (serializable: needs no quorum, may be stale)")
	CompleteFlag(cmd, "consistency", "l", "s")
	return func() (Connector, []clientv3.OpOption, error) {
		switch *level {
		case "l":
			return e.Client, nil, nil
		case "s":
			return e.AnyMember, []clientv3.OpOption{clientv3.WithSerializable()}, nil
		}
		return nil, nil, errors.New("--consistency must be l (linearizable) or s (serializable)")
	}
}
