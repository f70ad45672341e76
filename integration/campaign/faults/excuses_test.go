package faults

import (
	"os"
	"testing"

	"troupe/integration/internal/excuse"
	"troupe/integration/internal/history"
)

const methodPage = "integration/campaign/faults/doc.go"

var (
	excuses excuse.List
	// excused counts for all plans of the process, and includes the excuses of package history.
	excused excuse.Tally
)

// Limits of troupe.
var (
	syncsShortened = excuses.Add("slow syncs are shortened, because the log is short",
		"docs/clients.md", "some writes time out at each snapshot")
	hiddenBySnapshot = excuses.Add("the leader's failure may fail writes, because the log is short",
		"docs/clients.md", "the member catches up from a snapshot meanwhile")
	withdrawalGivenUp = excuses.Add("waiters are forgotten after a long fault",
		"docs/clients.md", "for about a minute has no quorum")
	electionOnBadDisk = excuses.Add("a request fails in an election beside a bad disk",
		"docs/clients.md", "no new leader commits it within the request timeout")
	noMajority = excuses.Add("no service is demanded without a majority",
		"docs/clients.md", "A member that has lost its quorum refuses calls")
	memberFailed = excuses.Add("a defragmentation fails with its member",
		"docs/clients.md", "Clients of the failed member itself lose their running calls")
)

// Limits of other programs in the cluster.
var (
	etcdLease = excuses.Add("a lease ends early beside etcd",
		"docs/compatibility.md", "trusts a leader that may be deposed")
	mixedWrite = excuses.Add("a write fails or is applied late beside etcd or 0.5.0",
		"docs/clients.md", "the member or the old leader runs etcd")
	etcdOnSlowDisk = excuses.Add("syncs are shortened beside etcd, and no service is demanded",
		methodPage, "etcd neither starts nor keeps up on a very slow disk")
	etcdKilled = excuses.Add("etcd is killed instead of stopped",
		methodPage, "may never stop without a quorum")
)

// without leaves out the violations of some guarantees, and counts each as a use of an excuse.
func without(verdict history.Verdict, e excuse.Excuse, guarantees ...history.Guarantee) history.Verdict {
	rest := verdict.Without(guarantees...)
	excused.Add(e, len(verdict.Violations)-len(rest.Violations))
	return rest
}

func logExcuses(t *testing.T) { t.Logf("in all plans so far:\n%v", &excused) }

func TestExcuses_QuoteTheirLimits(t *testing.T) {
	if err := excuses.CheckQuotes(os.DirFS("../../..")); err != nil {
		t.Error(err)
	}
}
