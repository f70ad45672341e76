package recoverycmd

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/kv"
	"troupe/cmd/troupectl/internal/mirror"
	"troupe/proto"
)

// This file implements revert --by, which reverts a key only if the continuous backup proves that the named user made
// every change to that key since the target, the revision to go back to. The database does not record who made a
// change, so the backup is the only source of authors.
//
// The backup may lack some revisions: those before its first base backup, in a gap, or after its last segment. For
// those revisions, the cluster's history shows which keys have changed, and the revert leaves these keys alone.

// backupPoll is the pause between two checks of whether the backup has reached the revision of the revert's plan.
const backupPoll = 200 * time.Millisecond

var errAuthorsNeedBackup = errors.New("--by needs the continuous backup, because only that records who has changed " +
	"a key: name it with --url or TROUPECTL_BACKUP_URL\n  the members' audit logs also name the users; " +
	"to undo the revisions that they show, use --keep-revisions")

// checkAuthor rejects an empty --by, which would select the changes of all users. An empty value may come from an unset
// variable in a script.
func checkAuthor(cmd *cobra.Command, user string) error {
	if cmd.Flags().Changed("by") && user == "" {
		return errors.New("--by is empty: name a user")
	}
	return nil
}

// backedUpChange is the last change of a key that the continuous backup contains.
type backedUpChange struct {
	revision  int64
	deleted   bool
	valueHash [sha256.Size]byte
}

var keySeed = maphash.MakeSeed()

// authorship collects, from the continuous backup, who has changed which keys after the target revision.
type authorship struct {
	user     string
	selected *selection
	keep     *keptRevisions
	keys     comparison
	last     map[*revertKey]backedUpChange
	// builtOn is the set of keys that a user other than the --by user has changed, and that exist neither now nor at the
	// revision to go back to. Such keys are not in keys, so revertKey.builtOn cannot mark them. A transaction that wrote
	// one of them is not undone.
	//
	// A queue can produce millions of such keys, so the map holds only their hashes. A hash collision is safe: at worst,
	// the revert leaves alone a transaction that it could have undone.
	builtOn map[uint64]struct{}
	// authors is the set of users who have changed any key since the target.
	authors map[string]bool
	// seen is the last revision processed so far. missing holds the ranges of earlier revisions that the backup lacks.
	seen    int64
	missing []revisionSpan
}

func (a *authorship) add(c replay.Change) error {
	revision := int64(c.Revision)
	if len(c.Events) == 0 || revision <= a.seen {
		return nil
	}
	a.skipTo(revision - 1)
	a.seen = revision
	a.authors[c.Author()] = true
	byOthers := c.Author() != a.user
	// Another user's change of a key prevents undoing the transactions that wrote the key, unless --keep-after or
	// --keep-revisions covers that change. When an interrupted revert is continued, those flags cover its own earlier
	// writes, which must not block the remaining keys.
	buildsOn := byOthers && !a.keep.contains(revision)
	ties := !byOthers && c.Request.GetTxn() != nil && len(c.Events) > 1
	var changed []*revertKey
	var outside []byte
	for _, event := range c.Events {
		if !a.selected.contains(event.Key) {
			// Every transaction of a mirror also writes the mirror's checkpoint key, which is not part of the data.
			if !mirror.IsCheckpoint(event.Key) {
				outside = event.Key
			}
			continue
		}
		k := a.keys[string(event.Key)]
		if k == nil && ties {
			k = a.addTransient(event.Key)
		}
		if k == nil {
			if buildsOn {
				a.builtOn[maphash.Bytes(keySeed, event.Key)] = struct{}{}
			}
			continue
		}
		var pair mvccpb.KeyValue
		if err := protobuf.Unmarshal(event.KeyValue, &pair); err != nil {
			return err
		}
		k.byOthers = k.byOthers || byOthers
		k.builtOn = k.builtOn || buildsOn
		a.last[k] = backedUpChange{revision, event.Kind == proto.EventDelete, sha256.Sum256(pair.Value)}
		changed = append(changed, k)
	}
	if ties && len(changed) > 0 {
		tie(changed, string(outside))
	}
	return nil
}

// addTransient adds a key that exists neither at the revision to go back to nor now. The revert never writes such a
// key. But the key can link two transactions that must then be undone together, or keep a transaction from being
// undone.
func (a *authorship) addTransient(key []byte) *revertKey {
	k := &revertKey{key: string(key), sameValue: true}
	_, k.builtOn = a.builtOn[maphash.Bytes(keySeed, key)]
	a.keys[k.key] = k
	return k
}

func (a *authorship) skipTo(revision int64) {
	if revision > a.seen {
		a.missing = append(a.missing, revisionSpan{a.seen + 1, revision})
	}
}

// explains reports whether the changes of k that the backup contains lead to the key's present state in the cluster.
func (a *authorship) explains(k *revertKey, target int64) bool {
	last, changed := a.last[k]
	switch {
	case !changed:
		return k.modRevision != 0 && k.modRevision <= target
	case last.deleted:
		return k.modRevision == 0
	}
	return last.revision == k.modRevision && last.valueHash == k.valueHash
}

// markAuthors marks the keys that --by must leave alone.
func (r *reverter) markAuthors(ctx context.Context, cluster proto.ClusterID, plan *revertPlan, keys comparison) error {
	if r.by == "" {
		return nil
	}
	if plan.to.foreign {
		return errors.New("--by needs this cluster's own backup, and --chain names that of another")
	}
	a := authorship{user: r.by, selected: &r.keys, keep: &r.keep, keys: keys, last: map[*revertKey]backedUpChange{},
		builtOn: map[uint64]struct{}{}, authors: map[string]bool{}, seen: plan.to.revision}
	if err := r.readAuthors(ctx, cluster, plan, a.add); err != nil {
		return fmt.Errorf("reading the authors: %w", err)
	}
	a.skipTo(plan.from)
	for _, span := range a.missing {
		if err := r.markUnarchived(ctx, keys, span); err != nil {
			return err
		}
	}
	for _, k := range keys {
		if !k.unarchived && !a.explains(k, plan.to.revision) {
			return fmt.Errorf("the backup and the cluster disagree about the changes of %q, so the backup is of another "+
				"cluster with the same ID, or from before a restore; check --url", k.key)
		}
	}
	return r.checkUser(ctx, a.authors)
}

// checkUser detects a misspelled --by, which would only produce an empty plan. authors holds the users who have made
// changes since the revision to go back to, including users who were deleted later. If the user is not among them,
// checkUser returns an error if the cluster reports that the user does not exist. Otherwise it only warns, also if it
// may not look up the user.
func (r *reverter) checkUser(ctx context.Context, authors map[string]bool) error {
	if authors[r.by] {
		return nil
	}
	delete(authors, "")
	known := fmt.Sprintf("the backup has no change by %q since the target; its authors are %q", r.by,
		slices.Sorted(maps.Keys(authors)))
	ctx, cancel := r.env.Timeout(ctx)
	defer cancel()
	if _, err := r.client.UserGet(cli.ExpectDenial(ctx), r.by); errors.Is(err, rpctypes.ErrUserNotFound) {
		return errors.New("the cluster has no such user, and " + known)
	}
	fmt.Fprintln(r.env.Err, "Warning:", known) // also reached if only root may check whether the user exists
	return nil
}

// readAuthors calls visit for each change in the backup after the target revision, up to the plan's revision.
func (r *reverter) readAuthors(ctx context.Context, cluster proto.ClusterID, plan *revertPlan,
	visit func(replay.Change) error,
) error {
	s, end, err := r.awaitBackup(ctx, cluster, plan.from)
	if err != nil || min(end, plan.from) <= plan.to.revision {
		return err
	}
	defer s.bar.Clear()
	first := replay.Target{Revision: proto.Revision(plan.to.revision + 1)}
	last := replay.Target{Revision: proto.Revision(min(end, plan.from))}
	return r.temp.use(ctx, func(database string) error { return s.Changes(ctx, s.chains, first, last, database, visit) })
}

// awaitBackup opens the chains (series of base backups and log segments) that this cluster has written to the
// continuous backup, and returns their last revision. The members upload only every few seconds, so awaitBackup waits
// until the backup has reached revision, for at most --command-timeout.
func (r *reverter) awaitBackup(ctx context.Context, cluster proto.ClusterID, revision int64) (*session, int64, error) {
	deadline := time.Now().Add(r.env.CommandTimeout())
	for {
		s, err := r.backup.open(ctx, r.env)
		if err != nil {
			return nil, 0, err
		}
		s.chains = slices.DeleteFunc(s.chains, func(c *continuous.Chain) bool { return c.Cluster() != cluster.String() })
		if len(s.chains) == 0 {
			return nil, 0, fmt.Errorf("the backup has no chain of this cluster, %v; check --url", cluster)
		}
		var end int64
		for _, chain := range s.chains {
			for _, span := range chain.Spans {
				end = max(end, int64(span.To.Revision))
			}
		}
		if end >= revision || time.Now().After(deadline) {
			return s, end, nil
		}
		select {
		case <-ctx.Done():
			return nil, 0, ctx.Err()
		case <-time.After(backupPoll):
		}
	}
}

// markUnarchived sets revertKey.unarchived for the keys that have changed within span, a range of revisions that the
// backup lacks. It reads the changes from the cluster's history. If that history is compacted, it marks every key
// except those that exist and were last written before span.
func (r *reverter) markUnarchived(ctx context.Context, keys comparison, span revisionSpan) error {
	key, end := r.keys.bounds(r.keys.names[0])
	compacted, err := kv.Events(ctx, r.env, r.client, key, end, span.first, span.last, func(event *clientv3.Event) {
		if k := keys[string(event.Kv.GetKey())]; k != nil {
			k.unarchived = true
		}
	})
	if err == nil && compacted == 0 {
		// The watch succeeds even if it starts exactly at the compacted revision, but older etcd releases drop the deletions
		// of that revision. So check that the revision before the span can still be read.
		_, err = r.get(ctx, key, clientv3.WithCountOnly(), clientv3.WithRev(span.first-1))
	}
	if compacted == 0 && !errors.Is(err, rpctypes.ErrCompacted) {
		return err
	}
	for _, k := range keys {
		k.unarchived = k.unarchived || k.modRevision == 0 || k.modRevision >= span.first
	}
	return nil
}
