package recoverycmd

import (
	"bufio"
	"fmt"
	"io"

	"troupe/cmd/troupectl/internal/cli"
)

// action is what import or revert does with a key.
type action string

const (
	actionCreate    action = "create"
	actionOverwrite action = "overwrite"
	actionKeep      action = "keep"
	// actionWrite means that the key was either created or overwritten. The command cannot tell which, because the user
	// has no permission to read the key.
	actionWrite action = "write"

	actionDelete action = "delete"
	// actionSkip means that revert leaves the key unchanged, because the lease of the key's old value has ended.
	actionSkip action = "skip"
	// actionLeased means that the key is left unchanged because it has a live lease. actionLock means that the key is left
	// unchanged because it belongs, or belonged, to a lock or an election.
	actionLeased action = "leased"
	actionLock   action = "lock"
	// actionOthers and actionUnknown occur only in `revert --by USER`, and both leave the key unchanged. actionOthers
	// means that another user has also changed the key. actionUnknown means that the backup may lack one of the key's
	// changes, so the author of that change is unknown.
	actionOthers  action = "others"
	actionUnknown action = "unknown"
	// actionTied and actionPartial occur only in `revert --by USER`. Both leave the key unchanged, so that no transaction
	// is undone in part. actionTied means that another key written by the same transaction is not reverted. actionPartial
	// means that the transaction also wrote a key outside the keys selected for the revert.
	actionTied    action = "tied"
	actionPartial action = "partial"
	// actionTooLarge means that revert leaves the key unchanged, because a transaction with the key's old value and the
	// compare that guards the write would exceed the size limit of a request.
	actionTooLarge action = "too-large"

	// actionUnwritten marks a key whose write was rejected or never sent, and actionUnanswered a key whose write may or
	// may not have taken effect. Reports list these keys separately from all others (see unfinished).
	actionUnwritten  action = "unwritten"
	actionUnanswered action = "unanswered"
)

// importReport is the output of `backup import -w json`, and part of the output of `import -w json`. In a dry run, it
// describes what would happen.
type importReport struct {
	Kept    int         `json:"kept"`
	Written int         `json:"written"`
	Locks   int         `json:"locks,omitempty"`
	DryRun  bool        `json:"dry_run"`
	Keys    []keyAction `json:"keys"`
	unfinished
}

type keyAction struct {
	Key    []byte `json:"key"`
	Action action `json:"action"`
}

func newImportReport(keys []importKey, dryRun bool) importReport {
	r := importReport{DryRun: dryRun}
	for _, k := range keys {
		switch k.action {
		case "", actionUnanswered:
			r.add(k.Key, k.action == actionUnanswered)
			continue
		case actionKeep:
			r.Kept++
		case actionLock:
			r.Locks++
		default:
			r.Written++
		}
		if r.Keys == nil {
			r.Keys = make([]keyAction, 0, len(keys))
		}
		r.Keys = append(r.Keys, keyAction{k.Key, k.action})
	}
	return r
}

// print writes the report. Except in a dry run, the text format lists the keys on standard error, so that scripts find
// only the counts on standard output.
func (r importReport) print(e *cli.Env) error {
	return cli.Print(e, r, func(w io.Writer) {
		if r.DryRun {
			printActions(e, w, r.Keys)
			fmt.Fprintf(w, "Dry run: nothing was changed. Keys to write: %d; to leave alone: %d\n", r.Written, r.Kept)
			r.printLocks(w)
			return
		}
		printActions(e, e.Err, r.Keys)
		fmt.Fprintln(w, "Keys written:", r.Written)
		if r.Kept > 0 {
			fmt.Fprintf(w, "Keys that exist and were left alone: %d (--overwrite replaces them)\n", r.Kept)
		}
		r.printLocks(w)
	})
}

func (r importReport) printLocks(w io.Writer) {
	if r.Locks > 0 {
		fmt.Fprintf(w, "Keys of locks and elections that are left out: %d (--include-locks writes them)\n", r.Locks)
	}
}

func printActions(e *cli.Env, w io.Writer, keys []keyAction) {
	out := bufio.NewWriter(w)
	for _, k := range keys {
		printAction(e, out, k)
	}
	_ = out.Flush() // cli.Print reports the errors of standard output
}

// printAction prints one line with an action and its key. It escapes the key even if the output is a pipe, because a
// line break in the key could otherwise look like the start of another key's line.
func printAction(e *cli.Env, w io.Writer, k keyAction) {
	fmt.Fprintf(w, "%-9s  %s\n", k.Action, cli.Text(e.Bytes(k.Key)))
}
