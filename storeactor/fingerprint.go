package storeactor

import (
	"troupe/proto"
	"troupe/storeactor/internal/mvcc"
)

// Digest returns a checksum of the keys at a revision, by which members compare their data. It walks the index in the
// caller's goroutine, and reads a few MiB. Errors: ErrCompacted, ErrFutureRevision, ErrViewCutOff, the file's.
func (c *Client) Digest(at proto.Revision) (uint32, error) {
	v := c.View()
	defer v.Release()
	return mvcc.Digest(v, at)
}

// NewestRecord returns the last put up to a revision whose key has not changed since, or zero. It also returns the
// current revision, through which that put is known to have lasted.
func (c *Client) NewestRecord(upTo proto.Revision) (_ proto.RecordSum, current proto.Revision, _ error) {
	v := c.View()
	defer v.Release()
	record, err := mvcc.NewestRecord(v, upTo)
	return record, v.State().Revision, err
}

// Record returns the checksum of a put, or zero if the store does not hold it. It also returns the current revision.
func (c *Client) Record(version proto.Version) (_ proto.RecordSum, current proto.Revision, _ error) {
	v := c.View()
	defer v.Release()
	record, err := mvcc.Record(v, version)
	return record, v.State().Revision, err
}
