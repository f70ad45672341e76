package recoverycmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/ownership"
	"troupe/proto/bytesize"
)

// An import writes several keys concurrently, so that the writes share disk syncs on the members, and system calls on
// both client and members. The concurrency is between importsAtOnceMin and importsAtOnceMax. It exceeds the minimum
// only if the concurrent requests together stay within importBytesAtOnce, so that the last request does not time out on
// a slow network.
//
// A client with a password always uses the minimum. When its token ends, the client logs in once for each write that is
// under way, and the member could not check 128 passwords before the writes time out.
const (
	importsAtOnceMin  = 16
	importsAtOnceMax  = 128
	importBytesAtOnce = 256 << 10
)

// requestBytesDefault is the default of the members' --max-request-bytes.
const requestBytesDefault = 3 << 19

type importer struct {
	env               *cli.Env
	client            *clientv3.Client
	overwrite, dryRun bool
	includeLocks      bool
	leaseTTL          time.Duration
	input             importInput
	successors        leaseSuccessors
}

func importCommand(e *cli.Env) *cobra.Command {
	im := importer{env: e}
	cmd := &cobra.Command{
		Use: "import [FILE]", Short: "Write exported keys to a running cluster", Args: cli.Args(0, 1),
		Long: "Reads the output of `troupectl backup export -w json`, or of `get -w json` from troupectl or etcdctl, from\n" +
			"FILE or standard input. It checks all of it, creates the keys that do not exist, and names each key.\n" +
			"A key whose lease has ended gets a new lease with the same TTL. Locks and elections are left out.\n" +
			"Each key is a write of its own; after a failure, run it again.",
		Example: "  troupectl backup import config.jsonl --dry-run\n" +
			"  troupectl get /config/ --prefix --rev 4711 -w json | troupectl backup import --overwrite",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err := checkLeaseTTL(cmd, im.leaseTTL); err != nil {
				return err
			}
			path := "-"
			if len(args) == 1 {
				path = args[0]
			}
			in, err := im.open(path)
			if err != nil {
				return err
			}
			defer in.Close()
			if im.client, err = e.Writer(cmd.Context()); err != nil {
				return err
			}
			defer im.client.Close()
			return im.run(cmd.Context(), in)
		},
	}
	f := cmd.Flags()
	f.BoolVar(&im.overwrite, "overwrite", false, "Also replace the keys that exist")
	f.BoolVar(&im.dryRun, "dry-run", false, "Print what would happen to each key, and change nothing")
	f.BoolVar(&im.includeLocks, "include-locks", false,
		"Also write the keys of locks and elections, which can bring back a released lock")
	f.DurationVar(&im.leaseTTL, "lease-ttl", 0, "For the output of get: the TTL of leases that replace missing ones")
	f.BoolVar(&im.input.emptyValues, "allow-empty-values", false,
		"Accept output of get in which all values are empty, as with --keys-only")
	cli.CompleteFlag(cmd, "lease-ttl")
	return cmd
}

// open opens the file at path, or returns standard input if path is "-".
func (im *importer) open(path string) (io.ReadCloser, error) {
	if path == "-" {
		return io.NopCloser(im.env.In), nil
	}
	return os.Open(path)
}

func (im *importer) run(ctx context.Context, in io.Reader) error {
	_, err := cli.Interruptible(ctx, func() (string, error) { return "", im.input.read(in) })
	if err == nil {
		err = im.findTTLs(ctx)
	}
	if err != nil {
		return fmt.Errorf("nothing was imported: %w", err)
	}
	if im.input.limited {
		fmt.Fprintln(im.env.Err, "Warning: the input is from a get with --limit, and lacks some keys of its range")
	}
	step := im.put
	if im.dryRun {
		step = im.predict
		im.warnOfSizes()
	}
	err = im.each(ctx, func(ctx context.Context, k *importKey) (action, error) { return step(ctx, k.exported) })
	report := newImportReport(im.input.keys, im.dryRun)
	switch {
	case err == nil:
		return report.print(im.env)
	case im.dryRun:
		return fmt.Errorf("the dry run stopped: %w", err)
	}
	printActions(im.env, im.env.Err, report.Keys)
	report.printKeys(im.env, im.env.Err)
	return fmt.Errorf("the import stopped (keys written: %d): %w", report.Written, err)
}

// each calls step for the input's keys, several at a time, and stores the returned action in each key. It skips the
// keys of locks and elections unless includeLocks is set. It stops after the first error.
func (im *importer) each(ctx context.Context, step func(context.Context, *importKey) (action, error)) error {
	atOnce := importsAtOnce(im.input.keys, im.client.Username != "")
	return inParallel(ctx, atOnce, len(im.input.keys), func(i int) (err error) {
		k := &im.input.keys[i]
		if im.leavesOut(k.exported) {
			k.action = actionLock
			return nil
		}
		if k.action, err = step(ctx, k); err != nil {
			return fmt.Errorf("key %q: %w", k.Key, im.env.ExplainNoResponse(ctx, err))
		}
		return nil
	})
}

func importsAtOnce(keys []importKey, hasPassword bool) int {
	if hasPassword {
		return importsAtOnceMin
	}
	largest := txnBytesPerKey
	for _, k := range keys {
		largest = max(largest, writeBytes(k.exported))
	}
	return min(max(importBytesAtOnce/largest, importsAtOnceMin), importsAtOnceMax)
}

// writeBytes returns an upper bound on the size of the request that writes pair. The key counts twice, because the
// transaction's compare contains it too.
func writeBytes(pair exported) int { return 2*len(pair.Key) + len(pair.Value) + txnBytesPerKey }

// sizeWarning returns a warning if the write of pair will probably be rejected as too large, and otherwise "". No API
// call returns the members' actual limit, so sizeWarning assumes that they use the default.
func (im *importer) sizeWarning(pair exported) string {
	size := writeBytes(pair)
	const stops = "The import would stop at this key, after it has written others."
	switch {
	case size > im.env.RequestBytesMax():
		return fmt.Sprintf("A write of %s exceeds troupectl's --max-request-bytes. %s", bytesize.Format(int64(size)), stops)
	case size > requestBytesDefault:
		return fmt.Sprintf("A write of %s exceeds the members' --max-request-bytes, unless that was raised. %s",
			bytesize.Format(int64(size)), stops)
	}
	return ""
}

func (im *importer) warnOfSizes() {
	for _, k := range im.input.keys {
		if warning := im.sizeWarning(k.exported); warning != "" {
			fmt.Fprintf(im.env.Err, "Warning: key %.200q: %s\n", k.Key, warning)
		}
	}
}

func (im *importer) leavesOut(pair exported) bool {
	return !im.includeLocks && ownership.IsLock(string(pair.Key), pair.Lease)
}

// findTTLs sets LeaseTTL for each leased key that comes from the output of `get`, which contains no TTLs. The TTL is
// needed to grant a new lease if the key's own lease has ended. It is taken from the cluster if the lease still exists,
// and otherwise from --lease-ttl. findTTLs fails if neither provides a TTL for a key that would be written.
func (im *importer) findTTLs(ctx context.Context) error {
	var leases []int64
	for _, k := range im.input.keys {
		if k.ttlUnknown {
			leases = append(leases, k.Lease)
		}
	}
	ttls, err := grantedTTLs(ctx, im.env, im.client, leases)
	if err != nil {
		return err
	}
	for i := range im.input.keys {
		k := &im.input.keys[i]
		if !k.ttlUnknown || im.leavesOut(k.exported) {
			continue
		}
		k.LeaseTTL = cmp.Or(ttls[k.Lease], int64(im.leaseTTL/time.Second))
		if k.LeaseTTL > 0 {
			continue
		}
		if planned, err := im.predict(ctx, k.exported); err != nil {
			return fmt.Errorf("key %q: %w", k.Key, im.env.ExplainNoResponse(ctx, err))
		} else if planned != actionKeep {
			return fmt.Errorf("the key %q had lease %x, which this cluster does not have, and get prints no TTL\n"+
				"  choose the TTL of a new lease with --lease-ttl", k.Key, k.Lease)
		}
	}
	return nil
}

// predict returns the action that put would take in the cluster's current state, without writing anything.
func (im *importer) predict(ctx context.Context, pair exported) (action, error) {
	ctx, cancel := im.env.Timeout(ctx)
	defer cancel()
	response, err := im.client.Get(ctx, string(pair.Key), clientv3.WithCountOnly())
	switch {
	case err != nil:
		return "", err
	case response.Count == 0:
		return actionCreate, nil
	case im.overwrite:
		return actionOverwrite, nil
	}
	return actionKeep, nil
}

func (im *importer) put(ctx context.Context, pair exported) (action, error) {
	ctx, cancel := im.env.Timeout(ctx)
	defer cancel()
	done, err := im.putWith(ctx, pair, clientv3.LeaseID(pair.Lease))
	var lease clientv3.LeaseID
	// If the key's lease has ended, use a replacement lease. Try twice, because a replacement with a short TTL may itself
	// expire during the import.
	for try := 0; try < 2 && errors.Is(err, rpctypes.ErrLeaseNotFound); try++ {
		if lease, err = im.successors.get(ctx, im.client, pair.Lease, pair.LeaseTTL, lease); err != nil {
			return "", err
		}
		done, err = im.putWith(ctx, pair, lease)
	}
	return done, err
}

func (im *importer) putWith(ctx context.Context, pair exported, lease clientv3.LeaseID) (action, error) {
	key := string(pair.Key)
	put := clientv3.OpPut(key, string(pair.Value), clientv3.WithLease(lease))
	var txn clientv3.Txn
	if im.overwrite { // the Txn also reads, so a user with only write permission falls back to a plain put below
		txn = im.client.Txn(cli.ExpectDenial(ctx))
	} else {
		txn = im.client.Txn(ctx).If(clientv3.Compare(clientv3.CreateRevision(key), "=", 0))
	}
	response, err := txn.Then(clientv3.OpGet(key, clientv3.WithCountOnly()), put).Commit()
	if im.overwrite && errors.Is(err, rpctypes.ErrPermissionDenied) {
		if _, err = im.client.Do(ctx, put); err == nil {
			return actionWrite, nil
		}
	}
	if overQuota(err) { // a read can only rule the write out: an equal value may have been there before
		if r, readErr := im.client.Get(ctx, key); readErr == nil &&
			(len(r.Kvs) == 0 || !bytes.Equal(r.Kvs[0].Value, pair.Value)) {
			return "", err
		}
	}
	switch {
	case err != nil:
		return failedWrite(err), err
	case !response.Succeeded:
		return actionKeep, nil
	case response.Responses[0].GetResponseRange().GetCount() > 0:
		return actionOverwrite, nil
	}
	return actionCreate, nil
}
