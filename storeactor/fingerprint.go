package storeactor

import (
	"context"
	"slices"

	"golang.org/x/sync/semaphore"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/mvcc"
)

// When a member starts, it and each of its peers compare several times, and each time both walk all their keys. Go lets
// a goroutine run for 10 ms, so with a walk on each processor a read would wait that long at every step. So one walk
// runs at a time, and pauses while there are requests. Most ask for the same few revisions, whose digests are kept.

const (
	// fingerprintRest is how many times longer a walk pauses than it has worked, while there are requests.
	fingerprintRest = 1
	digestsKept     = 4
)

// fingerprints lets walks take turns.
type fingerprints struct {
	turn *semaphore.Weighted
	// recent belongs to whoever has the turn. The newest comes first.
	recent []keptDigest
}

type keptDigest struct {
	key mvcc.DigestKey
	sum uint32
}

// Digest returns a checksum of the keys at a revision, by which members compare their data. It walks the index in the
// caller's goroutine, and reads a few MiB. Errors: ErrCompacted, ErrFutureRevision, ErrViewCutOff, the file's, the
// context's.
func (c *Client) Digest(ctx context.Context, at proto.Revision) (uint32, error) {
	v := c.View() // before the wait, during which the revision may be compacted
	defer v.Release()
	f := &c.fingerprints
	if err := f.turn.Acquire(ctx, 1); err != nil {
		return 0, err
	}
	defer f.turn.Release(1)
	key := mvcc.DigestKeyOf(v, at)
	if i := slices.IndexFunc(f.recent, func(d keptDigest) bool { return d.key == key }); i >= 0 {
		return f.recent[i].sum, nil
	}
	sum, err := mvcc.Digest(v, at, c.restBesideRequests(ctx))
	if err == nil {
		f.recent = slices.Insert(f.recent[:min(len(f.recent), digestsKept-1)], 0, keptDigest{key, sum})
	}
	return sum, err
}

// NewestRecord returns the last put up to a revision whose key has not changed since, or zero. It also returns the
// current revision, through which that put is known to have lasted.
func (c *Client) NewestRecord(ctx context.Context, upTo proto.Revision) (
	_ proto.RecordSum, current proto.Revision, _ error) {
	if err := c.fingerprints.turn.Acquire(ctx, 1); err != nil {
		return proto.RecordSum{}, 0, err
	}
	defer c.fingerprints.turn.Release(1)
	v := c.View()
	defer v.Release()
	record, err := mvcc.NewestRecord(v, upTo, c.restBesideRequests(ctx))
	return record, v.State().Revision, err
}

// restBesideRequests returns what a walk calls between its pieces. It fails once ctx has ended.
func (c *Client) restBesideRequests(ctx context.Context) func() error {
	since := c.clock.Now()
	return func() error {
		now := c.clock.Now()
		err := actors.Pause(ctx, c.out.traffic.Pause(now, fingerprintRest*now.Sub(since)))
		since = c.clock.Now()
		return err
	}
}

// Record returns the checksum of a put, or zero if the store does not hold it. It also returns the current revision.
func (c *Client) Record(version proto.Version) (_ proto.RecordSum, current proto.Revision, _ error) {
	v := c.View()
	defer v.Release()
	record, err := mvcc.Record(v, version)
	return record, v.State().Revision, err
}
