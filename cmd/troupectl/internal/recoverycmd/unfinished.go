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

// unfinished lists the keys that a failed import or revert has not completed. Keys whose write got no response are
// listed separately, because the cluster may apply a write after the client has stopped waiting.
type unfinished struct {
	// Unwritten holds the keys whose write was rejected or never sent.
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

// failedWrite returns the action to report for a write that failed with err: actionUnanswered if the write may still
// have taken effect, and otherwise "".
func failedWrite(err error) action {
	if cli.OutcomeUnknown(err) || overQuota(err) {
		return actionUnanswered
	}
	return ""
}

// overQuota reports whether err is the "no space" error, which does not show whether the write took effect. etcd
// applies a write that crosses the quota, and then returns the same error as for a write that it rejects. In both cases
// the outcome is final when the error arrives, so a read can determine it (see readOutcome).
func overQuota(err error) bool { return errors.Is(err, rpctypes.ErrNoSpace) }

// guardedWrite describes a put, or a deletion if exists is false. The write was conditional on the key's ModRevision
// being equal to guard.
type guardedWrite struct {
	key, value string
	exists     bool
	guard      int64
}

// readOutcome finds out whether a transaction took effect although it failed with an overQuota error, by reading the
// transaction's keys. If known is true, revision is the transaction's revision, or 0 if it had no effect.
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
