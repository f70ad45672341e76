package continuous

import (
	"context"
	"io"
	"time"
)

// Base describes a base backup, which is a copy of the database. It is stored in the header of an object without a
// payload, which marks the base backup as complete. That object is written last: after the parts that hold the
// database, and after the segment that holds the entry At.Index.
type Base struct {
	At RestorePoint `json:"at"`
	// Bytes is the size of the database, and Parts is the number of objects that hold it.
	Bytes int64  `json:"bytes"`
	Parts uint64 `json:"parts"`
	// Segment, SegmentChecksum and LogBytes are the number, the checksum and the LogBytes of a segment that ends at or
	// before At. A replay from this base backup starts with the following segment.
	Segment         uint64 `json:"segment"`
	SegmentChecksum string `json:"segment_checksum"`
	LogBytes        int64  `json:"log_bytes"`
	// LeaseTTLMin is the minimum lease TTL that the cluster grants, in seconds. A replay needs it to grant the same TTLs.
	LeaseTTLMin int64 `json:"lease_ttl_min"`
	// ElapsedMillis is the chain's RunHeader.ElapsedMillis when the base backup was completed. It is 0 if unknown.
	ElapsedMillis int64 `json:"elapsed_ms,omitempty"`
	// Requested is set if an operator asked for this base backup. By asking, the operator accepts the loss of any earlier
	// restore points.
	Requested bool `json:"requested,omitempty"`
}

// Elapsed returns ElapsedMillis as a duration, and whether the writer recorded it.
func (b *Base) Elapsed() (elapsed time.Duration, known bool) {
	return time.Duration(b.ElapsedMillis) * time.Millisecond, b.ElapsedMillis > 0
}

// ReadBase writes the database of a base backup to w, without the checksum that ends a snapshot file. The output is
// valid only if ReadBase returns nil. progress is called after each part.
func (a Backup) ReadBase(ctx context.Context, base *Header, w io.Writer, progress func(done, total int64)) error {
	name := func(n uint64) string { return PartName(base.Chain(), base.baseID(), n) }
	previous, written := "", int64(0)
	for part, err := range a.fetch(ctx, 1, base.Base.Parts, name) {
		if err != nil {
			return err
		}
		if err := part.follows(base.Series, previous); err != nil {
			return err
		}
		if _, err := w.Write(part.plain); err != nil {
			return err
		}
		previous, written = part.Checksum, written+int64(len(part.plain))
		progress(written, base.Base.Bytes)
	}
	if previous != base.Previous || written != base.Base.Bytes {
		return notLastPart(name(base.Base.Parts), base)
	}
	return nil
}

// CheckBase reads the parts of a base backup one at a time. It returns an ObjectError if any part is missing or differs
// from what was written. CheckBase needs no decryption key.
func (a Backup) CheckBase(ctx context.Context, base *Header) error {
	var name, previous string
	for n := range base.Base.Parts {
		name = PartName(base.Chain(), base.baseID(), n+1)
		part, stored, err := a.read(ctx, name, plainBytesMax)
		if err != nil {
			return err
		}
		if err := part.Payload.check(stored); err != nil {
			return &ObjectError{name, err}
		}
		if err := part.follows(base.Series, previous); err != nil {
			return err
		}
		previous = part.Checksum
	}
	if previous != base.Previous {
		return notLastPart(name, base)
	}
	return nil
}

func notLastPart(name string, base *Header) error {
	return Faulty(name, ErrForeign, "it is not the last part of "+base.Name)
}

// Encrypted reports whether the database of a base backup is encrypted.
func (a Backup) Encrypted(ctx context.Context, base *Header) (bool, error) {
	part, _, err := a.read(ctx, PartName(base.Chain(), base.baseID(), 1), headerBytesMax)
	return err == nil && part.Payload.Encrypted, err
}
