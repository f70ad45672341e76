package recoverycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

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
	if cli.OutcomeUnknown(err) || overQuota(err) {
		return actionUnanswered
	}
	return ""
}

// overQuota reports an error that leaves a write's outcome open. etcd applies the writes that cross its quota, and then
// answers as it does for those that it refuses. Either has happened by then, so a read can tell.
func overQuota(err error) bool { return errors.Is(err, rpctypes.ErrNoSpace) }

// guardedWrite is a put, or without exists a deletion, that required its key to have a ModRevision.
type guardedWrite struct {
	key, value string
	exists     bool
	guard      int64
}

// readOutcome reads the keys of a transaction that has failed with overQuota. revision is 0 if it took no effect.
func readOutcome(ctx context.Context, e *cli.Env, client *clientv3.Client, writes ...guardedWrite,
) (revision int64, known bool) {
	ctx, cancel := e.Timeout(ctx)
	defer cancel()
	known = true
	for _, w := range writes {
		r, err := client.Get(ctx, w.key)
		if err != nil {
			return 0, false
		}
		switch {
		case len(r.Kvs) == 0 && w.exists && w.guard == 0, len(r.Kvs) > 0 && r.Kvs[0].ModRevision == w.guard:
			return 0, true
		case len(r.Kvs) == 0:
			known = known && !w.exists
		default:
			found := r.Kvs[0]
			revision = cmp.Or(revision, found.ModRevision)
			known = known && w.exists && string(found.Value) == w.value && found.ModRevision == revision
		}
	}
	return revision, known && revision != 0
}
