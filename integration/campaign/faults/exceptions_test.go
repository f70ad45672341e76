package faults

import (
	"os"
	"testing"

	"troupe/integration/internal/exception"
	"troupe/integration/internal/history"
)

var (
	exceptions exception.List
	// exceptionsUsed counts for all plans of the process, and includes the excuses of package history.
	exceptionsUsed exception.Tally
)

// Limits of troupe.
var (
	syncsShortened = exceptions.AddLimit(
		"slow syncs are shortened, because a short log makes members save raft snapshots often",
		"some writes time out at each snapshot")
	hiddenBySnapshot = exceptions.AddLimit(
		"writes are not checked at the leader's failure, because a short log makes members need snapshots",
		"cannot prove this while it catches up from a snapshot")
	withdrawalGivenUp = exceptions.AddLimit(
		"a new history begins after a long fault, in which a member may have given up withdrawing a waiter",
		"A member cannot always remove the key of a Lock or Campaign call that has ended")
)

// Limits of consensus, and of a process that is struck.
var (
	electionOnBadDisk = exceptions.Add(
		"a request fails beside a bad disk while the term changes, and is tried again")
	noMajority   = exceptions.Add("no service is demanded without a majority")
	memberFailed = exceptions.Add("a defragmentation gets Unavailable from a member that a fault has struck")
)

// Limits of other programs in the cluster.
var (
	etcdLease = exceptions.Add(
		"a lease ends early once etcd has taken part, whose deposed leader can revoke renewed leases")
	mixedWrite = exceptions.Add(
		"a write fails or is applied late beside etcd, which neither repeats lost writes nor drops abandoned ones")
	etcdOnSlowDisk = exceptions.Add(
		"syncs are shortened and no service is demanded, because etcd does not keep up on a very slow disk")
	etcdKilled = exceptions.Add(
		"etcd is killed instead of stopped beside another fault, because it may never stop without a quorum")
)

// without leaves out the violations of some guarantees, and counts each as a use of an excuse.
func without(result history.Result, e exception.Exception, guarantees ...history.Guarantee) history.Result {
	rest := result.Without(guarantees...)
	exceptionsUsed.Add(e, len(result.Violations)-len(rest.Violations))
	return rest
}

func logExceptions(t *testing.T) { t.Logf("in all plans so far:\n%v", &exceptionsUsed) }

func TestExceptions_QuoteTheirLimits(t *testing.T) {
	if err := exceptions.CheckQuotes(os.DirFS("../../..")); err != nil {
		t.Error(err)
	}
}
