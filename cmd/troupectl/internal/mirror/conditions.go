package mirror

// A gap shows only in the answer to a transaction, which may have undone somebody else's write by then. So each change
// carries a condition that its key is as the mirror has left it. One for each key fits --max-txn-ops, which counts
// conditions apart from operations. If one fails, the mirror reads the keys, and stops only if it would undo something.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/cmd/troupectl/internal/pager"
)

// expectation is what a change expects of its key in the copy.
type expectation uint8

const (
	// expectNothing is for a first start and --overwrite.
	expectNothing expectation = iota
	// expectUntouched accepts a missing key.
	expectUntouched
	expectPresent
	expectAbsent
	// expectSeen demands the revision that inspect has read.
	expectSeen
)

// then returns the expectation of a change that stands for two of one key.
func (e expectation) then(next expectation) expectation {
	if e == expectPresent && next != expectPresent {
		return expectUntouched
	}
	return e
}

// expectationOf knows that a replay lacks the keys from before --rev, and may meet those of its earlier runs.
func (o *options) expectationOf(event *mvccpb.Event) expectation {
	switch {
	case !o.guards():
		return expectNothing
	case event.Type == mvccpb.Event_DELETE:
		return expectUntouched
	case event.Kv.Version > 1 && event.Kv.CreateRevision >= o.replayFrom:
		return expectPresent
	case o.replays():
		return expectUntouched
	}
	return expectAbsent
}

// condition returns a change's condition, or nil. needsKey means that it also holds for a key that others have deleted.
func (h *history) condition(c change) (_ *pb.Compare, needsKey bool) {
	result := pb.Compare_EQUAL
	revision := h.ownPut(c.key)
	switch {
	case c.expects == expectNothing:
		return nil, false
	case c.expects == expectSeen:
		revision = c.seen
	case c.expects != expectAbsent && revision == 0:
		result, revision = pb.Compare_LESS, h.trusted+1
		needsKey = c.expects == expectPresent
	}
	return &pb.Compare{
		Key: c.key, Target: pb.Compare_MOD, Result: result, TargetUnion: &pb.Compare_ModRevision{ModRevision: revision},
	}, needsKey
}

// undoes says what a change would undo of a key, which may be nil, or returns "". A key that the source creates may
// replace one from before the first start, or one whose deletion the mirror has missed.
func (h *history) undoes(c change, found *mvccpb.KeyValue) string {
	switch revision := found.GetModRevision(); {
	case found == nil && c.expects == expectPresent:
		return "somebody else has deleted"
	case found == nil, revision == h.ownPut(c.key):
	case revision > h.trusted, c.expects == expectAbsent && h.gaps.has(revision):
		return "somebody else has written"
	}
	return ""
}

// errUnexpected means that a transaction has changed nothing, because of a key's condition.
var errUnexpected = errors.New("a key of the copy is not as expected")

// commitGuarded is commit for changes with expectations. If their conditions do not fit a transaction, a whole unit
// stays whole, and is only inspected just before.
func (m *mirror) commitGuarded(ctx context.Context, changes []change, copied span, whole bool) error {
	guarded := changes[0].expects != expectNothing
	if full := len(changes) >= m.opsMax() && len(changes) > flatOpsMax; !guarded || !full {
		err := m.commit(ctx, changes, m.nextCheckpoint(copied))
		for errors.Is(err, errUnexpected) {
			seen := slices.Clone(changes)
			if err := m.inspect(ctx, seen); err != nil {
				return err
			}
			err = m.commit(ctx, seen, m.nextCheckpoint(copied))
		}
		if !guarded || !whole || !pager.TooLarge(err) {
			return err
		}
	}
	bare := slices.Clone(changes)
	if err := m.inspect(ctx, bare); err != nil {
		return err
	}
	for i := range bare {
		bare[i].expects = expectNothing
	}
	return m.commit(ctx, bare, m.nextCheckpoint(copied))
}

// inspect fails if a change would undo somebody else's write. Otherwise it makes each expect what it has read.
func (m *mirror) inspect(ctx context.Context, changes []change) error {
	var request pb.TxnRequest
	for _, c := range changes {
		read := &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: c.key, KeysOnly: true}}
		request.Success = append(request.Success, &pb.RequestOp{Request: read})
	}
	var r *pb.TxnResponse
	err := m.retry(ctx, m.destination, func(ctx context.Context) (err error) {
		r, err = m.destination.kv.Txn(ctx, &request, m.destination.sendLimit())
		return err
	})
	if half := len(changes) / 2; pager.TooLarge(err) && half > 0 {
		if err := m.inspect(ctx, changes[:half]); err != nil {
			return err
		}
		return m.inspect(ctx, changes[half:])
	}
	if err != nil {
		return err
	}
	for i, c := range changes {
		found := onlyPair(r.Responses[i].GetResponseRange())
		if changes[i].redundant, err = m.protectKey(ctx, c, found); err != nil {
			return err
		}
		changes[i].expects, changes[i].seen = expectSeen, found.GetModRevision()
	}
	return nil
}

// protectKey lets a change pass if somebody else has put the value that the key had already. If they have put the
// change's own value, it is redundant. It may be the echo of that very put, which an opposite mirror has copied to the
// source. Writing it would end the key's lease, and be copied again without end.
func (m *mirror) protectKey(ctx context.Context, c change, found *mvccpb.KeyValue) (redundant bool, _ error) {
	evidence := m.history.undoes(c, found)
	if evidence == "" {
		return false, nil
	}
	d := m.destination
	if found != nil {
		var now *mvccpb.KeyValue
		err := m.retry(ctx, d, func(ctx context.Context) (err error) {
			now, err = d.read(ctx, c.key, 0)
			return err
		})
		if err != nil || now != nil && c.puts() && bytes.Equal(now.Value, c.value) {
			return err == nil, err
		}
		if m.sourceHad(ctx, now, max(m.position.revision, m.saved.Copied.Through)) {
			return false, nil
		}
	}
	if err := m.retry(ctx, d, m.pollDestination); err != nil { // it may be the write of another mirror
		return false, err
	}
	return false, d.blame(copyNewerError{fmt.Sprintf("%s the key %.200q", evidence, c.key), found.GetModRevision()})
}

// sourceHad reports whether a pair of the copy, which may be nil, is known to have the source's value at a revision.
// Such a write of somebody else has changed nothing that the mirror could undo, unless it has added a lease.
func (m *mirror) sourceHad(ctx context.Context, copied *mvccpb.KeyValue, revision int64) bool {
	if copied == nil || copied.Lease != 0 || revision <= 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, m.source.env.CommandTimeout())
	defer cancel()
	original, err := m.source.read(ctx, append([]byte(m.prefix), copied.Key[len(m.destPrefix):]...), revision)
	return err == nil && original != nil && bytes.Equal(original.Value, copied.Value)
}
