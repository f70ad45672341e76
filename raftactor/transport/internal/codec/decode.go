package codec

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"go.etcd.io/raft/v3/raftpb"
)

const (
	// MessageBytesMax is etcd's limit for one message.
	MessageBytesMax = 512 << 20
	// SnapshotHeadBytesMax is etcd's limit for the MsgSnap in front of a database.
	SnapshotHeadBytesMax = 64 << 20
	// entriesMax bounds the number of entries in a message. The size limit is not enough, because an empty entry takes 2
	// bytes on the wire but over 100 bytes in memory.
	entriesMax  = 1 << 20
	bufferBytes = 128 << 10
)

// ErrMalformed marks input that violates the format or its limits, as opposed to a failed read.
var ErrMalformed = errors.New("malformed raft message")

var errTooManyEntries = fmt.Errorf("%w: more than %d entries", ErrMalformed, entriesMax)

// Decoder decodes the frames of one stream.
type Decoder struct {
	in       *bufio.Reader
	kind     Kind
	from, to uint64
	last     position
	limit    uint64
	size     uint64 // protobuf bytes of the current frame
}

// NewDecoder returns a decoder for a stream. from and to are the member IDs of the stream's writer and reader.
func NewDecoder(r io.Reader, kind Kind, from, to uint64) *Decoder {
	return &Decoder{in: bufio.NewReaderSize(r, bufferBytes), kind: kind, from: from, to: to, limit: MessageBytesMax}
}

// ReadSnapshotHead splits the body of a snapshot request into its MsgSnap and the database.
func ReadSnapshotHead(body io.Reader) (*raftpb.Message, io.Reader, error) {
	d := NewDecoder(body, Messages, 0, 0)
	d.limit = SnapshotHeadBytesMax
	m, err := d.message()
	if err != nil {
		return nil, nil, err
	}
	if m.GetType() != raftpb.MsgSnap || m.GetSnapshot().GetMetadata() == nil {
		return nil, nil, fmt.Errorf("%w: want MsgSnap with metadata, got %s", ErrMalformed, m.GetType())
	}
	return m, d.in, nil
}

// Next returns the next message and its encoded size without framing. It skips link heartbeats. The error is io.EOF
// only if the stream ends between two frames.
func (d *Decoder) Next() (m *raftpb.Message, size int, err error) {
	for m == nil {
		if _, err = d.in.Peek(1); err != nil {
			return nil, 0, err
		}
		d.size = 0
		if d.kind == Appends {
			m, err = d.appendFrame()
		} else {
			m, err = d.message()
		}
		if err != nil {
			return nil, 0, err
		}
		if m.GetType() == raftpb.MsgHeartbeat && m.GetFrom() == 0 && m.GetTo() == 0 {
			m = nil
		}
	}
	return m, int(d.size), nil
}

// appendFrame reads a frame of a msgapp stream. It returns nil for a link heartbeat.
func (d *Decoder) appendFrame() (*raftpb.Message, error) {
	frame, err := d.in.ReadByte()
	if err != nil {
		return nil, err
	}
	switch frame {
	case frameHeartbeat:
		return nil, nil
	case frameEntries:
		return d.entries()
	case frameAppend:
		m, err := d.message()
		if err == nil {
			d.last = positionAfter(m)
		}
		return m, err
	}
	return nil, fmt.Errorf("%w: unknown msgapp frame type %d", ErrMalformed, frame)
}

func (d *Decoder) entries() (*raftpb.Message, error) {
	count, err := d.integer()
	if err != nil {
		return nil, err
	}
	if count > entriesMax {
		return nil, errTooManyEntries
	}
	m := &raftpb.Message{Type: raftpb.MsgApp.Enum(), From: new(d.from), To: new(d.to),
		Term: new(d.last.term), LogTerm: new(d.last.term), Index: new(d.last.index)}
	m.Entries = make([]*raftpb.Entry, 0, min(count, uint64(d.in.Buffered()/integerBytes)))
	for range count {
		data, err := d.block()
		if err != nil {
			return nil, err
		}
		e := newEntry()
		if err := unmarshal(data, e); err != nil {
			return nil, err
		}
		m.Entries = append(m.Entries, e)
	}
	commit, err := d.integer()
	if err != nil {
		return nil, err
	}
	m.Commit = &commit
	d.last.index += count
	return m, nil
}

// newEntry allocates an entry together with its Term and Index, which every entry has, so that decoding need not
// allocate them separately.
func newEntry() *raftpb.Entry {
	all := new(struct {
		entry       raftpb.Entry
		term, index uint64
	})
	all.entry.Term, all.entry.Index = &all.term, &all.index
	return &all.entry
}

func (d *Decoder) message() (*raftpb.Message, error) {
	data, err := d.block()
	if err != nil {
		return nil, err
	}
	return Unmarshal(data)
}

func (d *Decoder) integer() (uint64, error) {
	data, err := d.take(integerBytes)
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(data), nil
}

// block reads a length and that many bytes, which are valid until the next read.
func (d *Decoder) block() ([]byte, error) {
	length, err := d.integer()
	if err != nil {
		return nil, err
	}
	if length > d.limit-d.size {
		return nil, fmt.Errorf("%w: length %d exceeds the limit of %d bytes per message", ErrMalformed, length, d.limit)
	}
	d.size += length
	if length <= bufferBytes {
		return d.take(int(length))
	}
	var data []byte
	for len(data) < int(length) {
		grown := make([]byte, min(int(length), 4*max(len(data), bufferBytes)))
		if _, err := io.ReadFull(d.in, grown[copy(grown, data):]); err != nil {
			return nil, insideFrame(err)
		}
		data = grown
	}
	return data, nil
}

// take consumes n bytes of the read buffer without copying them.
func (d *Decoder) take(n int) ([]byte, error) {
	data, err := d.in.Peek(n)
	if err != nil {
		return nil, insideFrame(err)
	}
	_, err = d.in.Discard(n)
	return data, err
}

func insideFrame(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
