package archivecmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"troupe/cmd/troupectl/internal/cli"
)

// importsAtOnce is how many keys are written at a time, so that they share the members' syncs.
const importsAtOnce = 16

type importer struct {
	env       *cli.Env
	client    *clientv3.Client
	overwrite bool

	written, kept atomic.Int64
	mu            sync.Mutex
	// successors are the new leases of those that have ended.
	successors map[int64]clientv3.LeaseID
}

func importCommand(e *cli.Env) *cobra.Command {
	im := importer{env: e, successors: map[int64]clientv3.LeaseID{}}
	cmd := &cobra.Command{
		Use: "import [FILE]", Short: "Write exported keys to a running cluster", Args: cli.Args(0, 1),
		Long: "Reads the output of `troupectl backup export -w json` from FILE or standard input, and creates the keys\n" +
			"that do not exist. A key whose lease has ended gets a new lease with the same TTL.\n" +
			"Each key is a write of its own; after a failure, run it again.",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			in := e.In
			if len(args) == 1 && args[0] != "-" {
				f, err := os.Open(args[0])
				if err != nil {
					return err
				}
				defer f.Close()
				in = f
			}
			if im.client, err = e.Writer(cmd.Context()); err != nil {
				return err
			}
			defer im.client.Close()
			_, err = cli.Interruptible(cmd.Context(), func() (string, error) { return "", im.run(cmd.Context(), in) })
			written, kept := im.written.Load(), im.kept.Load()
			if err != nil {
				return fmt.Errorf("the import stopped (keys written: %d): %w", written, err)
			}
			return cli.Print(e, map[string]int64{"written": written, "kept": kept}, func(w io.Writer) {
				fmt.Fprintln(w, "Keys written:", written)
				if kept > 0 {
					fmt.Fprintf(w, "Keys that exist and were left alone: %d (--overwrite replaces them)\n", kept)
				}
			})
		},
	}
	cmd.Flags().BoolVar(&im.overwrite, "overwrite", false, "Also replace the keys that exist")
	return cmd
}

func (im *importer) run(ctx context.Context, in io.Reader) error {
	puts, failed := errgroup.WithContext(ctx)
	puts.SetLimit(importsAtOnce)
	decoder := json.NewDecoder(in)
	for n := 1; failed.Err() == nil; n++ {
		var record struct {
			exported
			Operation string `json:"operation"`
		}
		err := decoder.Decode(&record)
		pair := record.exported
		switch {
		case errors.Is(err, io.EOF) && n == 1: // usually the command before the pipe has failed
			return errors.New("the input is empty")
		case errors.Is(err, io.EOF):
			return puts.Wait()
		case err == nil && record.Operation != "": // it has every old value of a key, and they would race
			err = errors.New("it is a change from `troupectl backup log`")
		case err == nil && (len(pair.Key) == 0 || pair.Value == nil):
			err = errors.New("it lacks a key or a value")
		}
		if err != nil {
			return errors.Join(puts.Wait(), fmt.Errorf("record %d is not from `troupectl backup export -w json`: %w", n, err))
		}
		puts.Go(func() error {
			if err := im.put(ctx, pair); err != nil {
				return fmt.Errorf("key %q: %w", pair.Key, im.env.Unanswered(ctx, err))
			}
			return nil
		})
	}
	return errors.Join(puts.Wait(), ctx.Err())
}

func (im *importer) put(ctx context.Context, pair exported) error {
	ctx, cancel := im.env.Timeout(ctx)
	defer cancel()
	err := im.putWith(ctx, pair, clientv3.LeaseID(pair.Lease))
	if !errors.Is(err, rpctypes.ErrLeaseNotFound) {
		return err
	}
	var ended clientv3.LeaseID
	for range 2 { // a successor with a short TTL may end during the import
		if ended, err = im.successor(ctx, pair, ended); err != nil {
			return err
		}
		if err = im.putWith(ctx, pair, ended); !errors.Is(err, rpctypes.ErrLeaseNotFound) {
			break
		}
	}
	return err
}

func (im *importer) putWith(ctx context.Context, pair exported, lease clientv3.LeaseID) error {
	key, txn := string(pair.Key), im.client.Txn(ctx)
	if !im.overwrite {
		txn = txn.If(clientv3.Compare(clientv3.CreateRevision(key), "=", 0))
	}
	response, err := txn.Then(clientv3.OpPut(key, string(pair.Value), clientv3.WithLease(lease))).Commit()
	switch {
	case err != nil:
	case response.Succeeded:
		im.written.Add(1)
	default:
		im.kept.Add(1)
	}
	return err
}

// successor returns the lease that replaces that of a key. It grants one if there is none, or only the ended one.
func (im *importer) successor(ctx context.Context, pair exported, ended clientv3.LeaseID) (clientv3.LeaseID, error) {
	im.mu.Lock()
	defer im.mu.Unlock()
	if im.successors[pair.Lease] == ended {
		lease, err := im.client.Grant(ctx, pair.LeaseTTL)
		if err != nil {
			return 0, err
		}
		im.successors[pair.Lease] = lease.ID
	}
	return im.successors[pair.Lease], nil
}
