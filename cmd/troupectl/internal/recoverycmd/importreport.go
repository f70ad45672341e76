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
	// actionWrite is a creation or an overwrite by a user who may not read the key, and so cannot tell.
	actionWrite action = "write"

	actionDelete action = "delete"
	// actionSkip leaves a key as it is, because the lease of its old value has ended.
	actionSkip action = "skip"
	// actionLeased leaves a key as it is because it has a live lease, and actionLock because it is, or was, the key
	// of a lock or an election.
	actionLeased action = "leased"
	actionLock   action = "lock"
	// With --by, actionOthers leaves a key as it is because not all its changes are that user's, and actionUnknown
	// because the backup lacks one.
	actionOthers  action = "others"
	actionUnknown action = "unknown"
	// With --by, actionTied leaves a key as it is because a key that was written in the same transaction stays, and
	// actionPartial because one lies outside the selected keys.
	actionTied    action = "tied"
	actionPartial action = "partial"
	// actionTooLarge leaves a key as it is, because no request can hold its old value together with a guard.
	actionTooLarge action = "too-large"

	// actionUnwritten and actionUnanswered are listed apart from the others, as unfinished.
	actionUnwritten  action = "unwritten"
	actionUnanswered action = "unanswered"
)

// importReport is the output of `import -w json`. In a dry run it says what would happen.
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

// print writes the report. A real import names its keys on standard error, so that scripts can read the counts alone.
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

// printAction escapes a key even in a pipe, where a line break in it could pass for the line of another.
func printAction(e *cli.Env, w io.Writer, k keyAction) {
	fmt.Fprintf(w, "%-9s  %s\n", k.Action, cli.Text(e.Bytes(k.Key)))
}
