package ordinary

import (
	"context"
	"errors"
	"fmt"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/rpc"
)

const (
	// Each compaction removes the revisions of so many transactions, each with objectsPerTransaction puts.
	transactionsPerCompaction = 50
	loginsAtOnce              = 4
	// clientName is the common name in the certificate of the harness's clients.
	clientName = "client"
	password   = "a password"
)

func prepareList(ctx context.Context, c *contender, _ int) (func() error, error) {
	request := &pb.RangeRequest{Key: []byte(prefix), RangeEnd: []byte(prefixEnd),
		SortTarget: pb.RangeRequest_MOD, SortOrder: pb.RangeRequest_DESCEND}
	return func() error {
		return c.conns[0].Invoke(ctx, pb.KV_Range_FullMethodName, request, new(rpc.SizedAnswer),
			grpc.ForceCodecV2(rpc.RawCodec{}), grpc.MaxCallRecvMsgSize(2*objects*valueBytes))
	}, nil
}

// prepareCompaction writes history, on keys that nobody watches, and compacts a part of it at each call.
func prepareCompaction(ctx context.Context, c *contender, count int) (func() error, error) {
	kv, txn := pb.NewKVClient(c.conns[0]), &pb.TxnRequest{}
	for i := range objectsPerTransaction {
		txn.Success = append(txn.Success, rpc.PutOp(fmt.Appendf(nil, "/history/%d", i), c.load.value[:valueBytes/4]))
	}
	var revision int64
	for range (1 + count) * transactionsPerCompaction {
		r, err := kv.Txn(ctx, txn)
		if err != nil {
			return nil, err
		}
		revision = r.GetHeader().GetRevision()
	}
	revision -= int64((1 + count) * transactionsPerCompaction)
	compact := func() error {
		revision += transactionsPerCompaction
		return rpc.Compact(ctx, kv, revision)
	}
	return compact, compact() // the first also removes what earlier rows have left
}

// prepareLogins turns authentication on. The other calls go on, as the user that their certificate names.
func prepareLogins(ctx context.Context, c *contender, _ int) (func() error, error) {
	auth := pb.NewAuthClient(c.conns[0])
	for _, user := range []string{"root", clientName} {
		_, errAdd := auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: user, Password: password})
		_, errGrant := auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: user, Role: "root"})
		if err := errors.Join(errAdd, errGrant); err != nil {
			return nil, err
		}
	}
	_, err := auth.AuthEnable(ctx, &pb.AuthEnableRequest{})
	return func() error {
		var logins sync.WaitGroup
		errs := make([]error, loginsAtOnce)
		for i := range errs {
			logins.Go(func() {
				_, errs[i] = auth.Authenticate(ctx, &pb.AuthenticateRequest{Name: "root", Password: password})
			})
		}
		logins.Wait()
		return errors.Join(errs...)
	}, err
}
