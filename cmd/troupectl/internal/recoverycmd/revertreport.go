package recoverycmd

import (
	"errors"
	"fmt"
	"io"

	"troupe/cmd/troupectl/internal/cli"
)

// revertReport is the output of `revert -w json`. In a dry run, it describes what would happen.
type revertReport struct {
	// The embedded field Written also counts the keys that the revert has deleted.
	importReport
	Skipped int `json:"skipped"`
	// InUse counts the keys that were left alone because of a live lease, a lock or an election.
	InUse int `json:"in_use,omitempty"`
	// ByOthers counts the keys that --by has left alone because another user has changed them. Unarchived counts those
	// left alone because the backup may lack one of their changes.
	ByOthers   int `json:"by_others,omitempty"`
	Unarchived int `json:"unarchived,omitempty"`
	// Tied counts the keys that --by has left alone to avoid undoing only a part of a transaction.
	Tied int `json:"tied,omitempty"`
	// Remaining counts the keys that are not known to be reverted: they were too large, their write was rejected or got no
	// response, or the revert stopped before them. Of these, Keys lists only the ones that were too large.
	Remaining    int   `json:"remaining"`
	Transactions int   `json:"transactions"`
	FromRevision int64 `json:"from_revision"`
	ToRevision   int64 `json:"to_revision"`
	// Chain is set if the keys come from the backup.
	Chain string `json:"chain,omitempty"`
	Undo  string `json:"undo,omitempty"`
	// UndoAll is set if a transaction got no response, because the Undo command does not cover such a transaction. The
	// UndoAll command reverts the writes of all clients since the plan was made.
	UndoAll  string `json:"undo_all,omitempty"`
	Continue string `json:"continue,omitempty"`
}

func (r *reverter) report(plan *revertPlan) revertReport {
	report := revertReport{
		DryRun: r.dryRun, Keys: make([]keyAction, 0, len(plan.keys)),
		Transactions: len(plan.batches), FromRevision: plan.from, ToRevision: plan.to.revision, Chain: plan.to.chain,
	}
	for _, k := range plan.keys {
		done := k.outcome
		if r.dryRun {
			done = k.planned
		}
		switch done {
		case "", actionTooLarge:
			report.Remaining++
		case actionKeep:
			report.Kept++
		case actionSkip:
			report.Skipped++
		case actionOthers:
			report.ByOthers++
		case actionUnknown:
			report.Unarchived++
		case actionTied, actionPartial:
			report.Tied++
		case actionLeased, actionLock:
			report.InUse++
		default:
			report.Written++
		}
		if done == "" {
			report.add([]byte(k.key), k.unanswered)
		} else {
			report.Keys = append(report.Keys, keyAction{[]byte(k.key), done})
		}
	}
	return report
}

// printPlan prints the planned action for each key, and then a summary. The summary comes last, so that a long list of
// keys does not push it off the screen.
func (r *reverter) printPlan(w io.Writer, plan *revertPlan) {
	keys := make([]keyAction, len(plan.keys))
	counts := map[action]int{}
	var oldLeases, newLeases, permanent int
	for i, k := range plan.keys {
		keys[i] = keyAction{[]byte(k.key), k.planned}
		counts[k.planned]++
		if k.planned == actionSkip && k.isPermanent() {
			permanent++
		}
		if k.outcome == "" && k.oldLeaseEnded {
			newLeases++
		} else if k.outcome == "" && k.oldLease != 0 {
			oldLeases++
		}
	}
	r.printKeys(w, keys, plan.diffs)
	from := "the cluster's history"
	if plan.to.chain != "" {
		from = "the backup's chain " + cli.Text(plan.to.chain)
	}
	fmt.Fprintf(w, "From revision %d to revision %d of %s: %d to create, %d to overwrite, %d to delete\n",
		plan.from, plan.to.revision, from, counts[actionCreate], counts[actionOverwrite], counts[actionDelete])
	if plan.placed != 0 {
		fmt.Fprintf(w, "By the members' notes, revision %d has these keys exactly as they were at --to-time.\n", plan.placed)
	}
	printCount(w, "Keys to keep, because a client has changed them", counts[actionKeep])
	r.printAuthorCounts(w, counts[actionOthers], counts[actionUnknown])
	printCount(w, "Keys left alone, because another key of the same transaction stays", counts[actionTied])
	printCount(w, fmt.Sprintf("Keys left alone, because their transaction has also changed keys that you have not "+
		"named, such as %q", plan.outside), counts[actionPartial])
	printCount(w, "Keys to skip, because their lease has ended (--lease-ttl restores them)", counts[actionSkip]-permanent)
	printCount(w, "Keys to skip, because their lease has ended and they are permanent by now", permanent)
	printCount(w, "Keys to leave alone, because a running client's lease holds them (--include-leased reverts them)",
		counts[actionLeased])
	printCount(w, "Keys of locks and elections, which are left alone", counts[actionLock])
	printTakenKeys(w, plan)
	printCount(w, "Keys that return to their old lease", oldLeases)
	printCount(w, fmt.Sprintf("Keys that get a new lease of %v, which nobody renews", r.leaseTTL), newLeases)
	printCount(w, "Keys with a warning above", plan.warned)
	if len(plan.batches) == 1 {
		fmt.Fprintln(w, "This is one transaction, if the members' limits allow it.")
	} else if len(plan.batches) > 1 {
		fmt.Fprintf(w, "This is too large for one transaction. It takes %d, and clients see the states between them.\n",
			len(plan.batches))
	}
}

func (r *reverter) printAuthorCounts(w io.Writer, others, unknown int) {
	printCount(w, fmt.Sprintf("Keys left alone, because not all their changes are by %q", r.by), others)
	printCount(w, "Keys left alone, because the backup lacks a change, and so its author", unknown)
}

// printTakenKeys prints how many planned writes affect keys that running clients own: keys with a live lease, and keys
// of locks and elections.
func printTakenKeys(w io.Writer, plan *revertPlan) {
	var leased, locks int
	for _, k := range pending(plan.keys) {
		if k.isLock() {
			locks++
		} else if k.lease != 0 {
			leased++
		}
	}
	printCount(w, "Keys to change although they have a live lease", leased)
	printCount(w, "Keys of locks and elections to change, which can give a lock two owners", locks)
}

func printCount(w io.Writer, what string, count int) {
	if count > 0 {
		fmt.Fprintf(w, "%s: %d\n", what, count)
	}
}

// conclude reports what was written, also after a failure, and returns the command's error.
func (r *reverter) conclude(plan *revertPlan, writes revertWrites, failure error) error {
	report := r.report(plan)
	report.Transactions = len(writes.revisions)
	report.Undo = r.undoCommand(plan, writes)
	if len(report.Unanswered) > 0 {
		report.UndoAll = r.command(origin{revision: plan.from}, keptRevisions{}, plan.undoOptions())
	}
	if failure == nil && report.Remaining > 0 {
		failure = errors.New("the keys marked too-large do not fit into a guarded request; " +
			"raise --max-request-bytes on the members and here")
	}
	if failure != nil {
		report.Continue = r.continueCommand(plan)
		failure = fmt.Errorf("the revert is incomplete: %w", r.adviseOnFailure(plan, failure))
	}
	if k := plan.halfUndone(); k != nil {
		failure = errors.Join(failure, fmt.Errorf("a transaction of %q is undone only in part, because it took several "+
			"writes and %q has stayed; check its keys, or run the command to undo", r.by, k.key))
	}
	return errors.Join(failure, cli.Print(r.env, report, func(w io.Writer) { r.printResult(w, plan, report) }))
}

// printResult prints the result of a revert. It lists only the keys whose outcome differs from the plan, and counts the
// others.
func (r *reverter) printResult(w io.Writer, plan *revertPlan, report revertReport) {
	var unplanned []keyAction
	for _, k := range plan.keys {
		if k.outcome != "" && k.outcome != k.planned {
			unplanned = append(unplanned, keyAction{[]byte(k.key), k.outcome})
		}
	}
	printActions(r.env, w, unplanned)
	report.printKeys(r.env, w)
	fmt.Fprintln(w, "Keys reverted:", report.Written)
	printCount(w, "Keys kept, because a client has changed them", report.Kept)
	r.printAuthorCounts(w, report.ByOthers, report.Unarchived)
	printCount(w, "Keys left alone, so that their transactions stay whole", report.Tied)
	printCount(w, "Keys skipped, because their lease has ended", report.Skipped)
	printCount(w, "Keys left to running clients", report.InUse)
	printCount(w, "Keys that remain", report.Remaining)
	printCount(w, "Of those, keys without an answer", len(report.Unanswered))
	if report.Transactions > len(plan.batches) {
		fmt.Fprintf(w, "The members' limits made this %d transactions.\n", report.Transactions)
	}
	if report.Continue != "" {
		fmt.Fprintln(w, "To continue:", report.Continue)
	}
	if report.Undo != "" {
		fmt.Fprintln(w, "To undo:", report.Undo)
	}
	if report.UndoAll != "" {
		fmt.Fprintln(w, "Unanswered transactions may have taken effect. Only the next command undoes those too.")
		fmt.Fprintln(w, "To undo all writes since the plan, also those of other clients:", report.UndoAll)
	}
}
