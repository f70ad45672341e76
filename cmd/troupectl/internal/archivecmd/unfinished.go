package archivecmd

import (
	"fmt"
	"io"

	"troupe/cmd/troupectl/internal/cli"
)

// unfinished names the keys that a failed import or revert has left. The cluster may apply a write after the client
// has stopped waiting, so a key without an answer is neither written nor unwritten.
type unfinished struct {
	// Unwritten keys were refused or not reached.
	Unwritten  [][]byte `json:"unwritten,omitempty"`
	Unanswered [][]byte `json:"unanswered,omitempty"`
}

func (u *unfinished) add(key []byte, unanswered bool) {
	if unanswered {
		u.Unanswered = append(u.Unanswered, key)
	} else {
		u.Unwritten = append(u.Unwritten, key)
	}
}

func (u *unfinished) printKeys(e *cli.Env, w io.Writer) {
	printGroup(e, w, "These keys were not written:", actionUnwritten, u.Unwritten)
	printGroup(e, w, "These writes got no answer. They may have taken effect, or still do so:", actionUnanswered,
		u.Unanswered)
}

func printGroup(e *cli.Env, w io.Writer, heading string, a action, keys [][]byte) {
	if len(keys) == 0 {
		return
	}
	lines := make([]keyAction, len(keys))
	for i, key := range keys {
		lines[i] = keyAction{key, a}
	}
	fmt.Fprintln(w, heading)
	printActions(e, w, lines)
}

// failedWrite returns the action for a write that has ended in an error.
func failedWrite(err error) action {
	if cli.OutcomeUnknown(err) {
		return actionUnanswered
	}
	return ""
}
