package clustersim

import (
	"os"
	"strings"
	"testing"
)

// excuse is a case in which a checker accepts less than its invariant says. limit quotes the page that warns users.
type excuse struct{ event, page, limit string }

// excuses has all that follow. Before you add one, run its case on etcd and on the last release.
var excuses []excuse

// Membership.
var (
	removedVoterMissed = newExcuse("quorum lost with a removed voter",
		"docs/clustering.md", "the member that stays may never learn of the removal")
	disksLost = newExcuse("quorum lost for good",
		"docs/clustering.md", "changes no membership without a quorum")
	listTooShort = newExcuse("founder waits for a longer list",
		"docs/clustering.md", "if two of the three lose their data while a fifth member joins")
	restoreUnknown = newExcuse("superseded history serves unknowingly",
		"docs/clustering.md", "its member can learn only from the backup that it must not serve")
)

// Requests and leases.
var (
	hiddenBySnapshot = newExcuse("write hidden by a snapshot",
		"docs/clients.md", "the member catches up from a snapshot meanwhile")
	olderVersion = newExcuse("write lost by an older version",
		"CHANGELOG.md", "holds once all members are upgraded")
	memberStops = newExcuse("write fails on a member that stops",
		"docs/clients.md", "Clients of the failed member itself lose their running calls")
	cannotServe = newExcuse("request fails on a member that is cut off or has a bad disk",
		"docs/clients.md", "A member that cannot serve refuses clientv3's calls early")
	nearChange = newExcuse("request fails near a change of the leader or the links",
		"docs/clients.md", "it was lost with a connection, and the same leader stays in office")
	noMajority = newExcuse("request or lease fails without a working majority",
		"docs/clients.md", "A member that has lost its quorum refuses calls")
	longSilences = newExcuse("cuts, or pauses of almost two election timeouts, keep causing elections",
		"docs/clients.md", "Longer pauses, and cuts of the leader's links, can still cause an election each time")
	recurringCuts = newExcuse("recurring cuts keep a dead lease",
		"docs/concepts.md", "while each leader is soon cut off from the others, even briefly")
)

// Disks. The first three withhold a fault.
var (
	syncsShortened = newExcuse("slow syncs shortened beside snapshots",
		"docs/clients.md", "some writes time out at each snapshot")
	fullDuringInstall = newExcuse("disk not filled during an install",
		"docs/recovery.md", "exits if its disk fills while it installs a leader's snapshot")
	startNeedsSpace = newExcuse("disk not filled before a start without a whole segment",
		"docs/recovery.md", "after a crash between two WAL segments")
	spareLost = newExcuse("start waits for space after a power loss has taken the next segment",
		"docs/recovery.md", "it serves nothing until you free 64 MB")
	successorHangs = newExcuse("bad disk elected again while its successor syncs its vote",
		"docs/clients.md", "needs more than an election timeout to sync its vote, the old leader may win again")
)

// Locks.
var (
	cleanupGivenUp = newExcuse("key or lease stays after its member has given up",
		"docs/clients.md", "the member dies, or for about a minute has no quorum")
	rewrittenKey = newExcuse("rewritten key stays",
		"docs/clients.md", "another call with the same lease has rewritten the key")
	unknownJoin = newExcuse("key stays after an unknown outcome",
		"docs/clients.md", "the call's write timed out")
	lateJoin = newExcuse("key stays after a late join",
		"docs/clients.md", "a repeated call ended before its write did")
	firstKey = newExcuse("first key stays",
		"docs/clients.md", "the lock was free, or the turn of a repeated call had come")
)

// Backups.
var (
	formerStore = newExcuse("report restored from a former store",
		"docs/backup.md", "they report on the former one for a few more flush intervals")
	strayObject = newExcuse("chain with an object that was meant for another store",
		"docs/backup.md", "An upload that is under way can land in the new store")
	plaintextRace = newExcuse("plaintext races with an encrypted chain",
		"docs/backup.md", "uploads plaintext until it has noticed an encrypted chain")
	misleadingClock = newExcuse("time misled by a wrong clock",
		"docs/recovery.md", "clock errors can shift a time unnoticed")
	historiesUnordered = newExcuse("wrong clock hides the order of two histories",
		"docs/recovery.md", "If the archive holds several histories, the command lists their chains and stops")
)

func newExcuse(event, page, limit string) excuse {
	e := excuse{event, page, limit}
	excuses = append(excuses, e)
	return e
}

// excused returns applies, and counts a use if that is true.
func (w *world) excused(e excuse, applies bool) bool {
	if applies {
		w.excuse(e)
	}
	return applies
}

func (w *world) excuse(e excuse) {
	w.count[e.event]++
	w.logf("excused: %s", e.event)
}

func logExcuses(t *testing.T, total map[string]int) {
	for _, e := range excuses {
		if n := total[e.event]; n > 0 {
			t.Logf("excused %6d: %s (%s)", n, e.event, e.page)
		}
	}
}

func TestExcusesQuoteTheManual(t *testing.T) {
	for _, e := range excuses {
		words := strings.Fields(string(must(os.ReadFile("../../../" + e.page))))
		if !strings.Contains(strings.Join(words, " "), e.limit) {
			t.Errorf("%s: %s does not say %q", e.event, e.page, e.limit)
		}
	}
}
