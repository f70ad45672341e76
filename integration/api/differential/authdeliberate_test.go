//go:build compat

package differential

import (
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// authDifferences are the answers that may differ while authentication is enabled.
var authDifferences = []answerDifference{
	// troupe checks permission before it hashes a password or proposes an entry; etcd checks it last, at apply.
	{deniedFirst,
		func(_ *world, _ step, etcd, troupe answer) bool {
			return isDenial(troupe) && mentions(etcd,
				"database space exceeded", "corrupt cluster", "request is too large", "password length exceeds")
		}},
	// Both refuse it; troupe reports the denial, etcd the revision.
	{deniedWatch,
		func(_ *world, s step, etcd, troupe answer) bool {
			r, ok := s.request.(*pb.WatchCreateRequest)
			return ok && r.StartRevision < 0 && isDenial(troupe) && mentions(etcd, "has been compacted")
		}},
	// It reads and writes nothing, so troupe answers it also with an outdated JWT and under the alarm CORRUPT.
	{keylessTxn,
		func(_ *world, s step, etcd, troupe answer) bool {
			r, ok := s.request.(*pb.TxnRequest)
			return ok && !namesKey(r) && troupe.err == "" && mentions(etcd, "revision of auth store is old", "corrupt cluster")
		}},
}

func mentions(a answer, texts ...string) bool {
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(a.text, text) })
}

func isDenial(a answer) bool {
	return mentions(a, "permission denied", "user name is empty", "user name not found", "invalid auth token",
		"revision of auth store is old")
}

func namesKey(r *pb.TxnRequest) bool {
	return len(r.Compare) > 0 || slices.ContainsFunc(slices.Concat(r.Success, r.Failure), func(op *pb.RequestOp) bool {
		return op.GetRequestTxn() == nil || namesKey(op.GetRequestTxn())
	})
}
