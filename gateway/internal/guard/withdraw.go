package guard

import (
	"bytes"
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/authactor/audit"
	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/upstream"
)

// Withdraw proposes the transaction that removes the key of a failed Lock or Campaign call from the lock's queue.
//
// permitted must be true only if the call was allowed to write the key. If the caller's token has since expired, or its
// permission was revoked, Withdraw then proposes the transaction as root. Otherwise the key would block every waiter
// behind it.
func (g *Guard) Withdraw(ctx context.Context, txn *pb.TxnRequest, key []byte, permitted bool) (*pb.TxnResponse, error) {
	result, err := g.Propose(ctx, &pb.InternalRaftRequest{Txn: txn})
	for attempt := 0; permitted && rpcerr.IsDenial(err) && attempt < authAttemptsMax; attempt++ {
		result, err = g.cfg.Intake.Propose(ctx, &pb.InternalRaftRequest{Txn: protobuf.CloneOf(txn),
			Header: &pb.RequestHeader{Username: "root", AuthRevision: g.cfg.Auth.Policy().Revision()}})
		g.audit(ctx, audit.Record{Kind: audit.Write, Operation: "Withdraw",
			Targets: []audit.Target{{Op: "delete", Key: key}}}, err)
	}
	if err != nil {
		return nil, err
	}
	defer upstream.Release(result)
	out := new(pb.TxnResponse)
	return out, protobuf.Unmarshal(bytes.Join(result.Body.Pieces, nil), out)
}
