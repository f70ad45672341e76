//go:build long

package clustersim

import "testing"

var lockMistakes = []mistake{
	{"first key withdrawn by any call", "txns.go", "if !p.createdBehind", "false", ownerKeeps},
	{"withdrawn although written since", "txns.go", "before return &pb.TxnRequest{Success: []*pb.RequestOp{txnOp(",
		"return &pb.TxnRequest{Success: []*pb.RequestOp{txnOp(onlyIf(createdAt(q.key, p.created), deletion)), q.ownOp()}}",
		repeatKeeps},
	{"late join takes the key over", "call.go", "if r.Left == nil", "true", repeatKeeps},
	{"vanished key called expired", "call.go", "!errors.Is(r.Err, storeactor.ErrLeaseNotFound)", "false", expiryIsTrue},
	{"released lock taken again", "call.go", "before return c.fail(rpcerr.ErrWaiterDeleted)",
		"if c.found { return c.join() }", staysReleased},
	{"vanished key not noticed", "call.go", "own.GetCreateRevision() != c.place.created", "false", lockExclusive},
	{"no withdrawal", "cleanup.go", "p.written == 0", "true", waiterLeaves},
	{"no withdrawal of a first key", "txns.go", "before deletion := ", "p.createdBehind = false", waiterLeaves},
	{"withdrawal not repeated", "cleanup.go", "c.failedCleanups == cleanupsMax", "true", waiterLeaves},
	{"granted lease not revoked", "cleanup.go", "if c.granted", "false", waiterLeaves},
	{"refusal with a key left behind", "cleanup.go", "rpcerr.IsRefusal(err)", "false", refusalIsTrue},
}

func TestInjectedLockBugs(t *testing.T) {
	requireFound(t, "../../../gateway/lockqueue", lockMistakes)
}
