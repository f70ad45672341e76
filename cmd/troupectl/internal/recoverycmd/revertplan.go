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
	// modRevision guards the write. It is 0 if the key does not exist now.
	modRevision int64
	// lease and valueHash describe the key as it is now. Only the values that may be written stay in memory.
	lease     int64
	valueHash [sha256.Size]byte

	// existed and the fields below describe the key at the target.
	existed, sameValue, oldLeaseEnded bool
	oldValue                          string
	oldLease                          int64

	// changedLater says that the key was last written or deleted at one of the keptRevisions.
	changedLater bool
	// With --by, byOthers says that a change since the target is not that user's, and unarchived that one may be missing
	// from the backup.
	byOthers, unarchived bool
	// builtOn says so of a change that is not among the keptRevisions.
	builtOn bool
	// group is nil unless the key was written together with others, by the user of --by.
	group *keyGroup

	// planned is what the plan says. outcome stays empty until the cluster has answered, if the plan has a write.
	planned, outcome action
	// unanswered says that the key's write may have taken effect, although it has no outcome.
	unanswered bool
	// newLease is the lease to write: oldLease, or its successor.
	newLease int64
}

// revertPlan says how the keys of one revision become those of the target.
type revertPlan struct {
	from int64
	to   origin
	// keys are those that differ, in order.
	keys []*revertKey
	// batches has the keys to write, by transaction.
	batches [][]*revertKey
	// diffs has the output of --diff, by key. warned counts those with a warning.
	diffs  map[string]string
	warned int
	// outside is an example of the keys that make others actionPartial.
	outside string
	// placed is 0 unless the target comes from the members' notes of times.
	placed int64
}

// comparison collects the states of each key. The present ones must be added first.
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

// plan reads the keys of the present and of the target. It writes nothing.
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
	if r.backup.chain != "" { // its revisions need not be this cluster's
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
