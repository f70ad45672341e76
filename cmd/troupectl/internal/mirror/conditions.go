package mirror

// This file keeps the mirror from undoing another client's write to the copy. The mirror learns of other clients'
// revisions (see others.go) only from the response to its own transaction. By then, that transaction may already have
// overwritten what another client wrote.
//
// So a change normally carries the condition that its key is still as the mirror has left it. expectNothing and
// commitGuarded describe the exceptions. One condition for each key fits within --max-txn-ops, because the server
// counts conditions separately from operations. If a condition fails, the mirror reads the keys, and stops only if a
// change would really undo another client's write.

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

// expectation is the state in which a change expects to find its key in the copy.
type expectation uint8

const (
	// expectNothing adds no condition. It is used on a first start and with --overwrite.
	expectNothing expectation = iota
	// expectUntouched requires that no other client has written the key. The key may be missing.
	expectUntouched
	expectPresent
	expectAbsent
	// expectSeen requires the key to have the ModRevision that inspect has read.
	expectSeen
)

// then returns the expectation for a change that replaces two consecutive changes of one key. e is the expectation of
// the first change, and next that of the second.
func (e expectation) then(next expectation) expectation {
	if e == expectPresent && next != expectPresent {
		return expectUntouched
	}
	return e
}

// expectationOf returns the state that a key must have in the copy, such as present or absent, for the mirror to apply
// event from the source to it. A run with --rev, which replays the source's events from that revision, expects less
// than a normal run. Its copy may lack the keys that were created before --rev, and may already have keys from an
// earlier run of the same replay.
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

// condition returns the transaction's comparison that checks c.expects, the state in which c must find its key in the
// destination. It returns nil if no check is needed. needsKey is true if the key must exist, but the comparison would
// also succeed after another client has deleted the key. The caller must then check for a missing key in another way.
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

// undoes returns a description of the other client's write that c would undo, or "" if there is none. found is the
// key's current version in the copy, or nil if the key is missing.
//
// It is not a conflict by itself if the source creates a key that the copy already has. The old key may date from
// before the mirror's first start, or the mirror may have missed its deletion.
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

// errUnexpected means that a transaction has changed nothing, because the condition on a key of the copy has failed.
var errUnexpected = errors.New("a key of the copy is not as expected")

// commitGuarded writes changes to the destination like commit, but also handles the failure of a condition on one of
// their keys. It then calls inspect, which returns an error if a change would undo another client's write. If no change
// would, commitGuarded tries again.
//
// whole is true if the changes must not be split, because they are one revision of the source, or a single change. If
// such changes do not fit into one transaction together with their conditions, commitGuarded inspects the keys, and
// then commits the changes without conditions.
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

// inspect reads the keys of changes from the copy, and returns an error if a change would undo another client's write.
// Otherwise it updates each change to expect exactly the ModRevision that it has read.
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

// protectKey returns an error if c would undo another client's write. found is the key's version in the copy, or nil.
// There are two exceptions.
//
// If the other client has only put the value that the key already had, without a lease, the change may go ahead.
//
// If the other client has put the same value as c, the change is redundant and must not be written. c may be an echo of
// that very put, which a mirror of the opposite direction has copied to the source. Writing it would detach the key
// from its lease, and the two mirrors would copy the put back and forth forever.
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
	if err := m.retry(ctx, d, m.pollDestination); err != nil { // the write may be another mirror's
		return false, err
	}
	return false, d.blame(copyNewerError{fmt.Sprintf("%s the key %.200q", evidence, c.key), found.GetModRevision()})
}

// sourceHad reports whether copied, a key of the copy, is known to have the value that the source had at revision. It
// returns false if copied is nil or has a lease. If it returns true, another client's write of that key has changed
// nothing that the mirror could undo.
func (m *mirror) sourceHad(ctx context.Context, copied *mvccpb.KeyValue, revision int64) bool {
	if copied == nil || copied.Lease != 0 || revision <= 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, m.source.env.CommandTimeout())
	defer cancel()
	original, err := m.source.read(ctx, append([]byte(m.prefix), copied.Key[len(m.destPrefix):]...), revision)
	return err == nil && original != nil && bytes.Equal(original.Value, copied.Value)
}
