package clustersim

import (
	"os"
	"strings"
	"testing"
)

// limitsPage is the only page that excuses quote.
const limitsPage = "docs/known-limits.md"

// exception is a case in which a checker accepts less than its invariant says. A run counts it under event. description
// says exactly what the checker accepts. Only a limit of troupe has a quote, which is from limitsPage.
type exception struct{ event, description, quote string }

// exceptions has all that follow. Before you add one, run its case on etcd and on the last release.
var exceptions []exception

// Membership.
var (
	removedVoterMissed = newLimit("quorum lost with a removed voter",
		"One of two voters has applied its own removal and has gone, and the other still waits for its vote.",
		"the remaining member may never learn of the removal")
	disksLost = newException("quorum lost for good",
		"The run may wipe disks that the quorum needs, and consensus cannot go on without them.")
	listTooShort = newLimit("founder waits for a longer list",
		"A wiped founder asks for a longer list while a newcomer is a learner and another founder has no vote.",
		"if two of the three lose their data while a fifth member is joining")
	strangerUnproved = newLimit("member of another founding admitted without proof",
		"Faults keep a member from comparing its data with a peer whose raft messages arrive. The run ends there.",
		"a peer sends raft messages but does not respond to the comparison")
	initialMemberServesOn = newLimit("second founding serves beside a restored cluster",
		"A founder has restarted since its second founding, and only reports the others, which have another cluster ID.",
		"Once it has restarted and served clients, it keeps serving")
	outdatedElected = newLimit("majority exits under an outdated leader",
		"A voter has forgotten two votes. Their winner is elected again, and its log has reached the commit index of a "+
			"voter that elected it. Members of the majority then exit.",
		"its log reaches the commit index of a member that votes for it")
	restoreUnknown = newLimit("superseded history serves unknowingly",
		"A member serves a history that a restore has replaced. Its store has failed, and it has not learnt of "+
			"the restore before.",
		"Only the continuous backup can show m1 that its data is outdated")
)

// Requests and leases.
var (
	hiddenBySnapshot = newLimit("write hidden by a snapshot",
		"A write fails while its member is being offered a snapshot.",
		"cannot prove this while it catches up from a snapshot")
	olderVersion = newLimit("write lost by an older version",
		"A write times out, and its member or the leader that it was forwarded to knows no marks, like etcd.",
		"if either the member or the old leader runs etcd")
	memberStops = newException("write fails on a member that stops",
		"A write fails in a calm failover, and its own member is shutting down.")
	cannotServe = newException("request fails on a member that is cut off or has a bad disk",
		"A request fails, and its member does not serve, is avoided by clients, has a bad disk, or has a cut "+
			"link to the leader.")
	nearChange = newException("request fails near a change of the leader or the links",
		"A request fails within three election timeouts of a change of the network, a won election, or a vote "+
			"request that was sent while there was no leader.")
	noMajority = newException("request or lease fails without a working majority",
		"Half or more of the disks are full or hung, and a request fails. With a hung one, a renewed lease may "+
			"end too.")
	longSilences = newLimit("cuts, or pauses of almost two election timeouts, keep causing elections",
		"More than two elections follow cuts of the leader's links, or pauses above 175% of the election timeout.",
		"each pause of the leader for about two election timeouts or more, and each cut of the leader's links")
	recurringCuts = newLimit("recurring cuts keep a dead lease",
		"A lease that nobody renews outlasts a run in which each leader is cut off.",
		"a lease may never expire while each new leader is soon cut off from the others, even briefly")
)

// Disks. The first three withhold a fault.
var (
	syncsShortened = newLimit("slow syncs shortened beside snapshots",
		"Where segments are cut and snapshots saved all the time, a sync takes at most 1/16 of the request "+
			"timeout.",
		"some writes time out at each snapshot")
	fullDuringInstall = newLimit("disk not filled during an install",
		"The disk of a member that is receiving a snapshot is not filled.",
		"exits if its disk fills up while it installs that snapshot")
	startNeedsSpace = newLimit("disk not filled before a start without a whole segment",
		"The disk is not filled before a start if the WAL's last segment is missing or not preallocated.",
		"if it crashed while it was switching to a new WAL file")
	spareLost = newLimit("start waits for space after a power loss has taken the next segment",
		"A member without its next segment reports a full log at its start, and serves only once it gets space.",
		"If the current WAL file is nearly full and the next one is missing")
	successorHangs = newLimit("bad disk elected again while its successor syncs its vote",
		"The old leader wins again, because its successor's disk hangs or can take an election timeout for a "+
			"vote. A full one then keeps leading, and may refuse writes, until its next attempt.",
		"If the new leader needs more than an election timeout to sync its vote, the old leader may win again")
	slowHandOver = newLimit("faults end during a hand-over to a slow successor",
		"No working member leads when the faults end. A successor whose vote can take an election timeout was told "+
			"to take over less than a request timeout before.",
		"If the new leader needs more than an election timeout to sync its vote, the old leader may win again")
)

// Locks. Each concerns what a failed call leaves behind.
var (
	cleanupGivenUp = newLimit("key or lease stays after its member has given up",
		"A failed call leaves its key or the lease that it has granted. Its member no longer serves, or "+
			"cleanupsMin attempts to clean up have failed.",
		"A member cannot always remove the key of a Lock or Campaign call that has ended")
	rewrittenKey = newLimit("rewritten key stays",
		"Another call has written the key last.",
		"A member cannot always remove the key of a Lock or Campaign call that has ended")
	unknownJoin = newLimit("key stays after an unknown outcome",
		"The outcome of the call's last write is unknown.",
		"A member cannot always remove the key of a Lock or Campaign call that has ended")
	lateJoin = newLimit("key stays after a late join",
		"Another call has created the key, and this one ended during its write.",
		"A member cannot always remove the key of a Lock or Campaign call that has ended")
	firstKey = newLimit("first key stays",
		"The key is the first in the queue, and the call has not created it behind another.",
		"A member cannot always remove the key of a Lock or Campaign call that has ended")
)

// Backups.
var (
	formerStore = newLimit("report restored from a former store",
		"A member's report holds only for a former store, and the new one has given it fewer than responsesToNotice"+
			" answers.",
		"For a few more flush intervals, the members still report the state of the old storage")
	strayObject = newLimit("chain with an object that was meant for another store",
		"A chain has a missing, foreign or plaintext object, because an upload has landed in an exchanged store.",
		"An upload that was meant for the old storage can also end up in the new one")
	plaintextRace = newLimit("plaintext races with an encrypted chain",
		"A member without keys stores plaintext within plaintextNotice after an encrypted chain has appeared.",
		"uploads plaintext until it notices encrypted data in the backup")
	misleadingClock = newLimit("time misled by a wrong clock",
		"After a wrong clock, a report's age is too low, a time is not covered, or the error looks like downtime.",
		"a wrong clock makes them wrong without any warning")
	timelinesUnordered = newLimit("wrong clock hides the order of two histories",
		"A restore of the latest moment finds several histories, because the present one began under a wrong "+
			"clock.",
		"troupe also relies on the clocks to tell which cluster came later")
)

// newException declares an excuse for what consensus or the checker cannot do.
func newException(event, description string) exception { return newLimit(event, description, "") }

// newLimit declares an excuse for a limit of troupe.
func newLimit(event, description, quote string) exception {
	e := exception{event, description, quote}
	exceptions = append(exceptions, e)
	return e
}

// allowsException returns applies, and counts a use if that is true.
func (w *world) allowsException(e exception, applies bool) bool {
	if applies {
		w.countException(e)
	}
	return applies
}

func (w *world) countException(e exception) {
	w.count[e.event]++
	w.logf("excused: %s", e.event)
}

func logExceptions(t *testing.T, total map[string]int) {
	for _, e := range exceptions {
		if n := total[e.event]; n > 0 {
			t.Logf("excused %6d: %s. %s", n, e.event, e.description)
		}
	}
}

func TestExceptionsQuoteTheirLimits(t *testing.T) {
	page := string(must(os.ReadFile("../../../" + limitsPage)))
	for _, e := range exceptions {
		if !strings.Contains(page, e.quote) {
			t.Errorf("%s: %s does not say %q", e.event, limitsPage, e.quote)
		}
		if strings.Contains(e.description, ".md") {
			t.Errorf("%s: describe the case instead of citing a page", e.event)
		}
	}
}
