package continuous

import (
	"context"
	"errors"
	"iter"
	"sync"

	"troupe/cmd/internal/backup/objectstore"
)

const (
	// readAhead is how many objects are downloaded at a time, so that the replay need not wait for each request.
	readAhead = 6
	// smallReadAhead replaces readAhead as long as the objects have at most smallBytes. A replay may need very many small
	// objects: a busy cluster writes 28,800 segments a day.
	smallReadAhead = 48
	smallBytes     = 256 << 10
)

// read reads at most limit bytes of an object. It returns the header, and as much of the payload as it has read, still
// compressed and encrypted.
func (a Backup) read(ctx context.Context, name string, limit int64) (*Header, []byte, error) {
	data, err := a.Store.Read(ctx, name, limit)
	if errors.Is(err, objectstore.ErrNotFound) {
		return nil, nil, &ObjectError{name, ErrMissing}
	} else if err != nil {
		return nil, nil, err
	}
	h, payload, err := parseHeader(name, data)
	if err != nil {
		return nil, nil, &ObjectError{name, err}
	}
	return h, payload, nil
}

// SegmentHeader reads only the header of a segment.
func (a Backup) SegmentHeader(ctx context.Context, chain string, number uint64) (*Header, error) {
	h, _, err := a.read(ctx, SegmentName(chain, number), headerBytesMax)
	if err != nil {
		return nil, err
	}
	if err := h.checkSegment(number); err != nil {
		return nil, err
	}
	return h, nil
}

func (h *Header) checkSegment(number uint64) error {
	if s := h.Segment; s == nil || s.Number != number || s.Last < s.After || s.End.Index > s.Last ||
		s.Anchor.Index > s.Last {
		return Faulty(h.Name, ErrAltered, "its header is not that of a segment")
	}
	return nil
}

// follows checks that the object is in the given series, and directly follows the object whose checksum is previous.
func (h *Header) follows(series, previous string) error {
	switch {
	case h.Series != series:
		return Faulty(h.Name, ErrForeign, "it is from another series")
	case h.Previous != previous:
		return Faulty(h.Name, ErrForeign, "it does not continue the object before it")
	}
	return nil
}

// Follows returns an ObjectError unless the segment h directly follows the segment before.
func (h *Header) Follows(before *Header) error { return h.follows(before.Series, before.Checksum) }

// Segments downloads, checks and yields the segments that follow a base backup, up to the number last. It stops after
// yielding an error.
func (a Backup) Segments(ctx context.Context, base *Header, last uint64) iter.Seq2[*Batch, error] {
	return func(yield func(*Batch, error) bool) {
		b := base.Base
		name := func(n uint64) string { return SegmentName(base.Chain(), n) }
		var before *Segment
		previous, number := b.SegmentChecksum, b.Segment+1
		for batch, err := range a.fetch(ctx, number, last, name) {
			if err == nil {
				err = batch.check(base, number, previous, before)
			}
			if err != nil {
				yield(nil, err)
				return
			}
			previous, before, number, batch.skip = batch.Checksum, batch.Segment, number+1, b.At.Index
			if !yield(batch, nil) {
				return
			}
		}
	}
}

// check verifies a segment's place in the chain, and its entries. before is the preceding segment, or nil if this is
// the first segment after the base backup.
func (b *Batch) check(base *Header, number uint64, previous string, before *Segment) error {
	if err := b.follows(base.Series, previous); err != nil {
		return err
	}
	if err := b.checkSegment(number); err != nil {
		return err
	}
	if after := b.Segment.After; before == nil && after > base.Base.At.Index || before != nil && after != before.Last {
		return Faulty(b.Name, ErrAltered, "its entries do not continue those before it")
	}
	if err := b.Segment.checkEntries(b.plain); err != nil {
		return Faulty(b.Name, ErrAltered, err.Error())
	}
	return nil
}

type download struct {
	header *Header
	stored []byte
	err    error
}

// fetch yields the objects numbered first to last, with their payloads decrypted and decompressed. It stops after
// yielding an error.
func (a Backup) fetch(ctx context.Context, first, last uint64, name func(uint64) string) iter.Seq2[*Batch, error] {
	return func(yield func(*Batch, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		var queue []chan download
		width := readAhead
		for next := first; next <= last || len(queue) > 0; queue = queue[1:] {
			for ; next <= last && len(queue) < width; next++ {
				done, name := make(chan download, 1), name(next)
				limit := int64(plainBytesMax)
				if len(queue) >= readAhead {
					limit = smallBytes + headerBytesMax + 1
				}
				queue = append(queue, done)
				running.Go(func() {
					h, stored, err := a.read(ctx, name, limit)
					done <- download{h, stored, err}
				})
			}
			d := <-queue[0]
			width = min(width+1, smallReadAhead)
			if d.err == nil && d.header.Payload.Bytes > smallBytes {
				width = readAhead
				if int64(len(d.stored)) < d.header.Payload.Bytes {
					d.header, d.stored, d.err = a.read(ctx, d.header.Name, plainBytesMax)
				}
			}
			batch, err := a.open(d)
			if !yield(batch, err) || err != nil {
				return
			}
		}
	}
}

func (a Backup) open(d download) (*Batch, error) {
	if d.err != nil {
		return nil, d.err
	}
	plain, err := d.header.Payload.open(d.stored, a.Identities)
	if err != nil {
		return nil, &ObjectError{d.header.Name, err}
	}
	return &Batch{Header: d.header, plain: plain}, nil
}
