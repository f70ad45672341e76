package continuous

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"troupe/proto"
)

const (
	magic         = "troupe-archive "
	formatVersion = "1"
	// headerBytesMax bounds the three lines before the payload, so that one small read returns them.
	headerBytesMax = 4 << 10
	// plainBytesMax bounds an object before compression. It exceeds the largest request, which gRPC limits to 2 GiB.
	plainBytesMax = 1<<31 - 1
	windowBytes   = 1 << 20
)

// RestorePoint identifies the state of the cluster after the raft entry Index.
type RestorePoint struct {
	Index    proto.Index    `json:"index"`
	Revision proto.Revision `json:"revision"`
	// Time is when a member had that state, by the member's own clock.
	Time time.Time `json:"time"`
}

// TimeLayout is how a RestorePoint's time is shown.
const TimeLayout = "2006-01-02T15:04:05.000Z07:00"

// After reports whether m is later than other, comparing first the index and then the time. Both must be on the same
// timeline.
func (m RestorePoint) After(other RestorePoint) bool { return later(m, other) }

func (m RestorePoint) String() string {
	return fmt.Sprintf("revision %d at %s", m.Revision, m.Time.UTC().Format(TimeLayout))
}

// Header describes an object of the backup. A header is never encrypted, because members must read headers to continue
// a chain, and they have no secret key.
type Header struct {
	// Name is the object's name in the object store.
	Name string `json:"name"`
	// Series is a random ID. A chain has the same ID as the earlier chain that it follows after a gap.
	Series string `json:"series"`
	// Member is the ID of the member that wrote the object.
	Member string `json:"member"`
	// Previous is the Checksum of the preceding segment or part. In the header of a base backup, it is the Checksum of the
	// last part.
	Previous string  `json:"previous,omitempty"`
	Payload  Payload `json:"payload,omitzero"`
	// Keys are the KeyIDs of the public keys that the writer encrypts to. They are set even if the object has no payload.
	// Version 0.2 did not write them.
	Keys []string `json:"keys,omitempty"`
	// Segment is set in a segment, and Base in the object that completes a base backup. A part has neither.
	Segment *Segment `json:"segment,omitempty"`
	Base    *Base    `json:"base,omitempty"`
	// Checksum is the SHA-256 of the header. The header contains Payload.SHA256 and Previous, so Checksum also covers the
	// payload and all earlier objects.
	Checksum string `json:"-"`
}

// Payload describes what follows the header.
type Payload struct {
	Bytes  int64  `json:"bytes"`
	SHA256 string `json:"sha256"`
	// PlainBytes is the size before compression.
	PlainBytes int64 `json:"plain_bytes"`
	Encrypted  bool  `json:"encrypted,omitempty"`
}

// Object is an encoded object. Data is ready to be stored under Header.Name.
type Object struct {
	Header *Header
	Data   []byte
}

// Builder builds objects one at a time, and compresses and encrypts their payloads. It is not safe for concurrent use.
type Builder struct {
	recipients []age.Recipient
	compressor *zstd.Encoder
	encrypter  io.WriteCloser
	buffer     *bytes.Buffer // nil while the payload is empty
	plainBytes int64
	// entryTime is the time of the last entry in the payload, in milliseconds.
	entryTime int64
}

// NewBuilder returns a Builder that encrypts to the recipients, if there are any.
func NewBuilder(recipients []age.Recipient) *Builder { return &Builder{recipients: recipients} }

// Reset discards the payload.
func (b *Builder) Reset() { b.buffer, b.encrypter, b.plainBytes, b.entryTime = nil, nil, 0, 0 }

// ResetTo is Reset, and also replaces the keys that payloads are encrypted to.
func (b *Builder) ResetTo(recipients []age.Recipient) {
	b.Reset()
	b.recipients = recipients
}

// Len returns the size of the payload before compression.
func (b *Builder) Len() int64 { return b.plainBytes }

// Write adds to the payload.
func (b *Builder) Write(p []byte) (int, error) {
	if b.buffer == nil {
		if err := b.begin(); err != nil {
			return 0, err
		}
	}
	b.plainBytes += int64(len(p))
	return b.compressor.Write(p)
}

func (b *Builder) begin() (err error) {
	if b.compressor == nil {
		b.compressor, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
			zstd.WithWindowSize(windowBytes), zstd.WithEncoderCRC(false))
		if err != nil {
			return err
		}
	}
	buffer := bytes.NewBuffer(make([]byte, headerBytesMax)) // reserves space for the header
	var sink io.Writer = buffer
	if len(b.recipients) > 0 {
		if b.encrypter, err = age.Encrypt(buffer, b.recipients...); err != nil {
			return err
		}
		sink = b.encrypter
	}
	b.buffer = buffer
	b.compressor.Reset(sink)
	return nil
}

// Seal finishes the object from the header h and the payload written so far, returns it, and resets the Builder.
func (b *Builder) Seal(h Header) (Object, error) {
	defer b.Reset()
	h.Payload, h.Keys = Payload{}, KeyIDs(b.recipients)
	if b.buffer == nil {
		head, err := h.encode()
		return Object{&h, head}, err
	}
	err := b.compressor.Close()
	if err == nil && b.encrypter != nil {
		err = b.encrypter.Close()
	}
	b.compressor.Reset(nil)
	if err != nil {
		return Object{}, err
	}
	data := b.buffer.Bytes()
	payload := data[headerBytesMax:]
	h.Payload = Payload{Bytes: int64(len(payload)), SHA256: checksum(payload), PlainBytes: b.plainBytes,
		Encrypted: b.encrypter != nil}
	head, err := h.encode()
	if err != nil {
		return Object{}, err
	}
	data = data[headerBytesMax-len(head):]
	copy(data, head)
	return Object{&h, data}, nil
}

func checksum(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// encode returns the three lines of the header and sets its Checksum.
func (h *Header) encode() ([]byte, error) {
	text, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}
	head := fmt.Appendf(nil, "%s%s\n%s\n", magic, formatVersion, text)
	h.Checksum = checksum(head)
	head = fmt.Appendf(head, "%s\n", h.Checksum)
	if len(head) > headerBytesMax {
		return nil, fmt.Errorf("the header of %s has %d bytes", h.Name, len(head))
	}
	return head, nil
}

// parseHeader parses and checks the header at the start of data, which was read from the object with the given name. It
// returns the header and the bytes after it.
func parseHeader(name string, data []byte) (*Header, []byte, error) {
	lines := strings.SplitN(string(data[:min(len(data), headerBytesMax)]), "\n", 4)
	version, ours := strings.CutPrefix(lines[0], magic)
	switch {
	case !ours && !strings.HasPrefix(magic, string(data[:min(len(data), len(magic))])):
		return nil, nil, fmt.Errorf("%w: it is not in the archive's format", ErrForeign)
	case len(lines) < 4 && len(data) < headerBytesMax:
		return nil, nil, fmt.Errorf("%w: it ends in its header, after %d bytes", ErrTruncated, len(data))
	case len(lines) < 4 || checksum(data[:len(lines[0])+len(lines[1])+2]) != lines[2]:
		return nil, nil, fmt.Errorf("%w: its header does not match its checksum", ErrAltered)
	case version != formatVersion:
		return nil, nil, fmt.Errorf("%w: it has format version %.20q", ErrNewerFormat, version)
	}
	h := &Header{Checksum: lines[2]}
	if err := json.Unmarshal([]byte(lines[1]), h); err != nil {
		return nil, nil, fmt.Errorf("%w: its header is invalid: %w", ErrAltered, err)
	}
	if h.Name != name {
		return nil, nil, fmt.Errorf("%w: it was written as %q", ErrForeign, h.Name)
	}
	if p := h.Payload; p.Bytes < 0 || p.PlainBytes < 0 || p.PlainBytes > plainBytesMax {
		return nil, nil, fmt.Errorf("%w: its header has an invalid size", ErrAltered)
	}
	return h, data[len(lines[0])+len(lines[1])+len(lines[2])+3:], nil
}

// check verifies the stored bytes of a payload against p's size and checksum. It needs no decryption key.
func (p Payload) check(stored []byte) error {
	switch {
	case int64(len(stored)) < p.Bytes:
		return fmt.Errorf("%w: it has %d of its %d bytes of data", ErrTruncated, len(stored), p.Bytes)
	case (p != Payload{} || len(stored) > 0) && checksum(stored) != p.SHA256:
		return fmt.Errorf("%w: its data does not match its checksum", ErrAltered)
	}
	return nil
}

// open checks, decrypts and decompresses a payload.
func (p Payload) open(stored []byte, identities []age.Identity) ([]byte, error) {
	if err := p.check(stored); err != nil || p == (Payload{}) {
		return nil, err
	}
	if p.Encrypted && len(identities) == 0 {
		return nil, ErrNoKey
	}
	var from io.Reader = bytes.NewReader(stored)
	if p.Encrypted {
		var err error
		if from, err = age.Decrypt(from, identities...); err != nil {
			if _, wrong := errors.AsType[*age.NoIdentityMatchError](err); wrong {
				return nil, ErrWrongKey
			}
			return nil, fmt.Errorf("%w: it cannot be decrypted: %w", ErrAltered, err)
		}
	}
	plain, err := decompress(from, p.PlainBytes)
	if err != nil {
		return nil, fmt.Errorf("%w: it cannot be decompressed: %w", ErrAltered, err)
	}
	return plain, nil
}

// decompress decompresses a payload that must have exactly size bytes. It allocates at most twice ObjectBytes in
// advance, so that a false size in a header cannot by itself take much memory.
func decompress(from io.Reader, size int64) ([]byte, error) {
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(windowBytes))
	if err != nil {
		return nil, err
	}
	defer d.Close()
	limited := &io.LimitedReader{R: d, N: size + 1}
	// MultiReader hides the type of a bytes.Reader, which zstd would decode without a size limit.
	if err := d.Reset(io.MultiReader(from)); err != nil {
		return nil, err
	}
	plain := bytes.NewBuffer(make([]byte, 0, min(size, 2*ObjectBytes)+bytes.MinRead))
	if _, err := plain.ReadFrom(limited); err != nil {
		return nil, err
	}
	if int64(plain.Len()) != size {
		return nil, fmt.Errorf("it does not have %d bytes", size)
	}
	return plain.Bytes(), nil
}
