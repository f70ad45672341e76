package recoverycmd

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/pager"
)

const (
	// txnOpsDefault and txnBytesMax limit a transaction to what a member with default flags accepts. The API has no call
	// that returns a member's actual limits.
	txnOpsDefault = 128
	txnBytesMax   = 1 << 20
	// txnBytesPerKey is an upper bound on the encoding overhead of one key's compare, write and read in a transaction. It
	// excludes the bytes of the key and the value.
	txnBytesPerKey = 64
	// txnsAtOnce is the number of concurrent transactions. It is high enough that they share the members' disk syncs, and
	// low enough to leave capacity for other clients.
	txnsAtOnce = 8
)

// batchesOf divides keys into transactions of at most opsMax keys and bytesMax bytes. A key that exceeds bytesMax by
// itself gets its own transaction.
func batchesOf(keys []*revertKey, opsMax, bytesMax int) (batches [][]*revertKey) {
	for len(keys) > 0 {
		count := 0
		for size := 0; count < min(len(keys), opsMax); count++ {
			size += 3*len(keys[count].key) + len(keys[count].oldValue) + txnBytesPerKey
			if size > bytesMax && count > 0 {
				break
			}
		}
		count = cutBetweenGroups(keys, count, count)
		batches = append(batches, keys[:count])
		keys = keys[count:]
	}
	return batches
}

// revertWrites describes the transactions of a revert.
type revertWrites struct {
	// revisions holds the revision of each transaction that took effect.
	revisions []int64
}

// revertWriter executes a plan.
type revertWriter struct {
	*reverter
	successors leaseSuccessors

	mu       sync.Mutex
	writes   revertWrites
	progress keyProgress
}

// write executes the plan, and sets the outcome of each key that it gets to. If ctx ends, write starts no more
// transactions, but waits for the running ones.
func (r *reverter) write(ctx context.Context, plan *revertPlan) (revertWrites, error) {
	w := revertWriter{reverter: r, progress: newKeyProgress(r.env.Err, "Reverting")}
	w.progress.total = len(pending(plan.keys))
	defer w.progress.bar.Clear()
	err := inParallel(ctx, txnsAtOnce, len(plan.batches), func(i int) error {
		batch := plan.batches[i]
		if err := w.writeBatch(context.WithoutCancel(ctx), batch); err != nil {
			return fmt.Errorf("the keys %q to %q: %w", batch[0].key, batch[len(batch)-1].key, r.env.ExplainNoResponse(ctx, err))
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.progress.add(len(batch))
		return nil
	})
	return w.writes, err
}

// writeBatch tries to write a batch in one transaction, and handles these failures:
//
//   - If keys have changed since the plan, it retries without those keys.
//   - If the transaction is too large, it splits the batch and writes each half separately. A single key that is too
//     large is left unchanged.
//   - If a key's lease has ended, it calls handleEndedLeases and retries the keys that are still pending.
//
// If a key is dropped, the keys of the batch that must be reverted together with it (see keyGroup) are dropped too.
// writeBatch never retries a transaction that got no response.
func (w *revertWriter) writeBatch(ctx context.Context, batch []*revertKey) error {
	leaseRetries := len(batch) + 1 // each key's lease may end at a different time, and so may a replacement lease
	for ; len(batch) > 0; batch = pending(batch) {
		err := w.commit(ctx, batch)
		switch {
		case pager.TooLarge(err):
			err = w.writeHalves(ctx, batch)
		case errors.Is(err, rpctypes.ErrLeaseNotFound) && leaseRetries > 0:
			leaseRetries--
			err = w.handleEndedLeases(ctx, batch)
		}
		if err != nil {
			return err
		}
		dropBrokenGroups(batch)
	}
	return nil
}

func (w *revertWriter) writeHalves(ctx context.Context, batch []*revertKey) error {
	if len(batch) == 1 {
		batch[0].outcome = actionTooLarge
		return nil
	}
	half := cutBetweenGroups(batch, len(batch)/2, len(batch))
	if err := w.writeBatch(ctx, batch[:half]); err != nil {
		return err
	}
	dropBrokenGroups(batch)
	return w.writeBatch(ctx, pending(batch[half:]))
}

// commit writes all keys of batch in one transaction, provided that none has changed since the plan. Otherwise it
// writes nothing, and gives the changed keys the outcome actionKeep.
//
// If a key did not exist at the time of the plan, and a client has since created and deleted it, the key counts as
// unchanged. No compare can detect that case.
func (w *revertWriter) commit(ctx context.Context, batch []*revertKey) error {
	ctx, cancel := w.env.Timeout(ctx)
	defer cancel()
	response, err := w.guardedTxn(ctx, batch).Commit()
	if err == nil && !response.Succeeded && len(batch) > 1 { // retry with reads, to learn which keys have changed
		response, err = w.guardedTxn(ctx, batch).Else(readsOf(batch)...).Commit()
	}
	var revision int64
	unanswered := cli.OutcomeUnknown(err)
	if overQuota(err) {
		var known bool
		revision, known = readOutcome(ctx, w.env, w.client, writesOf(batch)...)
		unanswered = !known
	} else if err == nil && response.Succeeded {
		revision = response.Header.Revision
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case revision != 0 && !unanswered:
		w.writes.revisions = append(w.writes.revisions, revision)
		for _, k := range batch {
			k.outcome = k.planned
		}
	case err != nil:
		for _, k := range batch {
			k.unanswered = unanswered
		}
	case len(batch) == 1:
		batch[0].outcome = actionKeep
	default:
		keepChanged(batch, response)
	}
	return err
}

func writesOf(batch []*revertKey) (writes []guardedWrite) {
	for _, k := range batch {
		writes = append(writes, guardedWrite{key: k.key, value: k.oldValue, exists: k.existed, guard: k.modRevision})
	}
	return writes
}

func (w *revertWriter) guardedTxn(ctx context.Context, batch []*revertKey) clientv3.Txn {
	guards := make([]clientv3.Cmp, len(batch))
	writes := make([]clientv3.Op, len(batch))
	for i, k := range batch {
		guards[i] = clientv3.Compare(clientv3.ModRevision(k.key), "=", k.modRevision)
		if k.existed {
			writes[i] = clientv3.OpPut(k.key, k.oldValue, clientv3.WithLease(clientv3.LeaseID(k.newLease)))
		} else {
			writes[i] = clientv3.OpDelete(k.key)
		}
	}
	return w.client.Txn(ctx).If(guards...).Then(writes...)
}

func readsOf(batch []*revertKey) (reads []clientv3.Op) {
	for _, k := range batch {
		reads = append(reads, clientv3.OpGet(k.key, clientv3.WithKeysOnly()))
	}
	return reads
}

func keepChanged(batch []*revertKey, response *clientv3.TxnResponse) {
	for i, read := range response.Responses {
		var modRevision int64
		if found := read.GetResponseRange().GetKvs(); len(found) > 0 {
			modRevision = found[0].ModRevision
		}
		if modRevision != batch[i].modRevision {
			batch[i].outcome = actionKeep
		}
	}
}

// handleEndedLeases handles the keys in batch whose lease has ended. With --lease-ttl, it gives such a key a
// replacement lease if getsNewLease allows that. Otherwise it skips the key.
func (w *revertWriter) handleEndedLeases(ctx context.Context, batch []*revertKey) error {
	ttls, err := grantedTTLs(ctx, w.env, w.client, leasesToWrite(batch))
	if err != nil {
		return err
	}
	for _, k := range batch {
		if k.newLease == 0 || ttls[k.newLease] > 0 {
			continue
		}
		if !k.getsNewLease(w.leaseOptions) {
			k.outcome = actionSkip
			continue
		}
		limited, cancel := w.env.Timeout(ctx)
		lease, err := w.successors.get(limited, w.client, k.oldLease, int64(w.leaseTTL/time.Second),
			clientv3.LeaseID(k.newLease))
		cancel()
		if err != nil {
			return err
		}
		k.newLease = int64(lease)
	}
	return nil
}
