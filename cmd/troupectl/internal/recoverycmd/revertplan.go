package recoverycmd

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/internal/backup/replay"
	"troupe/proto"
)

// revertKey is a key that exists now or existed at the target.
type revertKey struct {
	key string
	// modRevision is the key's present modification revision, or 0 if the key does not exist now. The revert writes the
	// key only if this is still its revision.
	modRevision int64
	// lease and valueHash describe the key as it is now. The present value is only hashed, so that memory holds no values
	// other than those that the revert may write.
	lease     int64
	valueHash [sha256.Size]byte

	// existed and the fields below describe the key at the target.
	existed, sameValue, oldLeaseEnded bool
	oldValue                          string
	oldLease                          int64

	// changedLater is true if the key was last written or deleted at one of the keptRevisions.
	changedLater bool
	// byOthers and unarchived are set only with --by. byOthers is true if a user other than the --by user has changed the
	// key since the revision to go back to. unarchived is true if the backup may lack a change of the key, so that its
	// author is unknown.
	byOthers, unarchived bool
	// builtOn is true if a user other than the --by user has changed the key at a revision that is not among the
	// keptRevisions.
	builtOn bool
	// group is nil unless the --by user has written the key in one transaction with other keys.
	group *keyGroup

	// planned is the action that the plan has chosen, and outcome is what actually happened. For a planned write, outcome
	// stays empty until the cluster has responded.
	planned, outcome action
	// unanswered is true if the key's write got no definite response. The write may have taken effect, although outcome is
	// empty.
	unanswered bool
	// newLease is the lease to attach when the key is written: oldLease, or the lease that replaces it.
	newLease int64
}

// revertPlan describes the changes that turn the keys at the revision from into the keys at the target.
type revertPlan struct {
	from int64
	to   origin
	// keys holds the keys that differ from the target, sorted by name.
	keys []*revertKey
	// batches holds the keys to write, with one slice for each transaction.
	batches [][]*revertKey
	// diffs holds the output of --diff for each key. warned counts the diffs that contain a warning.
	diffs  map[string]string
	warned int
	// outside is one example of an unselected key that has caused selected keys of the same transaction to be left alone
	// with actionPartial.
	outside string
	// placed is the revision that placeTime has found for --to-time without a backup. Otherwise it is 0.
	placed int64
}

// comparison collects the present state and the target state of each key, by name. All calls of addPresent must come
// before the calls of addPast.
type comparison map[string]*revertKey

func (c comparison) addPresent(kv *mvccpb.KeyValue) {
	key := string(kv.Key)
	c[key] = &revertKey{key: key, modRevision: kv.ModRevision, lease: kv.Lease, valueHash: sha256.Sum256(kv.Value)}
}

func (c comparison) addPast(kv *mvccpb.KeyValue) {
	k := c[string(kv.Key)]
	if k == nil {
		k = &revertKey{key: string(kv.Key)}
		c[k.key] = k
	}
	k.existed = true
	k.sameValue = k.modRevision != 0 && k.valueHash == sha256.Sum256(kv.Value)
	k.oldLease = kv.Lease
	if !k.sameValue || k.lease != k.oldLease {
		k.oldValue = string(kv.Value)
		k.newLease = kv.Lease
	}
}

// plan reads the keys as they are now and as they were at the target, and decides what to do with each. It writes
// nothing.
func (r *reverter) plan(ctx context.Context, target replay.Target) (_ *revertPlan, err error) {
	plan := &revertPlan{}
	if target.Revision == 0 && r.backup.location() == "" {
		plan.placed, err = r.placeTime(ctx, target.Time)
		if err != nil {
			return nil, err
		}
		target = replay.Target{Revision: proto.Revision(plan.placed)}
	}
	first, _ := r.keys.bounds(r.keys.names[0])
	now, err := r.get(ctx, first, clientv3.WithCountOnly())
	if err != nil {
		return nil, err
	}
	cluster := proto.ClusterID(now.Header.ClusterId)
	plan.from = now.Header.Revision
	keys := comparison{}
	if err := r.readHistory(ctx, plan.from, keys.addPresent); err != nil {
		return nil, err
	}
	readTarget := r.readPast
	if r.backup.chain != "" { // the chain may be another cluster's, so do not read this cluster's history
		readTarget = r.readBackup
	}
	plan.to, err = readTarget(ctx, cluster, target, keys.addPast)
	if err != nil {
		return nil, r.withWayAround(ctx, target, err)
	}
	if err := r.checkTimeline(ctx, plan, keys); err != nil {
		return nil, err
	}
	if r.keep.after != 0 && r.keep.after < plan.to.revision && r.backup.chain == "" {
		return nil, fmt.Errorf("--keep-after=%d is before the target, revision %d", r.keep.after, plan.to.revision)
	}
	if err := r.markKept(ctx, cluster, keys, plan.from); err != nil {
		return nil, err
	}
	if err := r.markAuthors(ctx, cluster, plan, keys); err != nil {
		return nil, err
	}
	for _, k := range keys {
		plan.keys = append(plan.keys, k)
	}
	ttls, err := grantedTTLs(ctx, r.env, r.client, leasesToWrite(plan.keys))
	if err != nil {
		return nil, err
	}
	for _, k := range plan.keys {
		k.oldLeaseEnded = k.newLease != 0 && ttls[k.newLease] == 0
		k.planned = k.decide(r.leaseOptions)
		if !k.planned.writes() {
			k.outcome = k.planned
		}
	}
	slices.SortFunc(plan.keys, func(a, b *revertKey) int { return strings.Compare(a.key, b.key) })
	plan.keepGroupsWhole()
	plan.keys = slices.DeleteFunc(plan.keys, func(k *revertKey) bool { return k.planned == "" })
	plan.batches = batchesOf(byGroup(pending(plan.keys)), r.txnOpsMax, min(txnBytesMax, r.env.RequestBytesMax()))
	return plan, nil
}

func leasesToWrite(keys []*revertKey) (leases []int64) {
	for _, k := range keys {
		if k.newLease != 0 {
			leases = append(leases, k.newLease)
		}
	}
	return leases
}

// pending returns the keys that are still to be written.
func pending(keys []*revertKey) []*revertKey {
	return slices.DeleteFunc(slices.Clone(keys), func(k *revertKey) bool { return k.outcome != "" })
}
