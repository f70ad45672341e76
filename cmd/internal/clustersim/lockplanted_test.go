//go:build long

package clustersim

import "testing"

var lockMistakes = []mistake{
	{"unconditional withdrawal", "txns.go", "if evenIfFirst",
		"func() bool { byPosition.Success = byPosition.Failure; return false }()", ownerKeeps},
	{"key withdrawn that was first from its creation", "cleanup.go", "p.behind", "true", ownerKeeps},
	{"no rewrite", "call.go", "c.place.ours || c.place.rewritten", "true", ownerKeeps},
	{"needless rewrite", "call.go", "keyAt(r.Txn, 0) == nil", "false", fewRewrites},
	{"vanished key called expired", "call.go", "errors.Is(r.Err, storeactor.ErrLeaseNotFound)", "c.place.created == 0",
		expiryIsTrue},
	{"released lock taken again", "call.go", "!mayJoin", "false", staysReleased},
	{"vanished key not noticed", "call.go", "own.GetCreateRevision() != c.place.created", "false", lockExclusive},
	{"no withdrawal", "cleanup.go", "p.created == 0 && !p.unsure", "true", waiterLeaves},
	{"no withdrawal of a first key", "cleanup.go", "!p.rewritten", "false", waiterLeaves},
	{"no withdrawal after an unknown outcome", "call.go", "outcomeUnknown(r.Err)", "false", waiterLeaves},
	{"withdrawal not repeated", "cleanup.go", "c.failedCleanups == cleanupsMax", "true", waiterLeaves},
	{"granted lease not revoked", "cleanup.go", "if c.granted", "false", waiterLeaves},
	{"refusal with a key left behind", "cleanup.go", "rpcerr.IsRefusal(err) && c.place.ours", "false", refusalIsTrue},
}

func TestPlantedLockMistakes(t *testing.T) {
	requireFound(t, "../../../gateway/lockqueue", lockMistakes)
}
