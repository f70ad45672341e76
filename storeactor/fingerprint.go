package storeactor

import (
	"context"
	"slices"

	"golang.org/x/sync/semaphore"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/mvcc"
)

// When a member starts, it compares its data with each peer several times, and each time both sides walk all their
// keys. Go lets a goroutine run for 10 ms before it preempts it. With a walk on every processor, a read would wait
// that long at each of its steps. So only one walk runs at a time, and it pauses while the member serves requests.
// Most comparisons need the same few revisions, so the latest digests are cached.

const (
	// fingerprintRest is the length of a walk's pauses, as a multiple of the time that it has worked. The walk pauses
	// only while the member serves requests.
	fingerprintRest = 1
	digestsKept     = 4
)

// fingerprints serializes the walks over all keys, and caches their digests.
type fingerprints struct {
	turn *semaphore.Weighted
	// recent holds the latest digests, newest first. Only the holder of turn may use it.
	recent []keptDigest
}

type keptDigest struct {
	key mvcc.DigestKey
	sum uint32
}

// Digest returns a checksum of the keys at a revision, by which members compare their data. It walks the index on the
// caller's goroutine, and reads a few MiB. It returns ErrCompacted, ErrFutureRevision, ErrViewCutOff, an error of the
// file, or the context's error.
func (c *Client) Digest(ctx context.Context, at proto.Revision) (uint32, error) {
	v := c.View() // take the view first, because the revision may be compacted during the wait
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

// NewestRecord returns the checksum of the last put up to a revision whose key has not changed since, or the zero
// value if there is no such put. It also returns the current revision, up to which the key is known to be unchanged.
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

// restBesideRequests returns the function that a walk calls between its chunks. That function pauses while the member
// serves requests, and returns an error once ctx has ended.
func (c *Client) restBesideRequests(ctx context.Context) func() error {
	since := c.clock.Now()
	return func() error {
		now := c.clock.Now()
		err := actors.Pause(ctx, c.out.traffic.Pause(now, fingerprintRest*now.Sub(since)))
		since = c.clock.Now()
		return err
	}
}

// Record returns the checksum of the put with the given version, or the zero value if the store does not hold that
// put. It also returns the current revision.
func (c *Client) Record(version proto.Version) (_ proto.RecordSum, current proto.Revision, _ error) {
	v := c.View()
	defer v.Release()
	record, err := mvcc.Record(v, version)
	return record, v.State().Revision, err
}
