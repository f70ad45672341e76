package demux

import (
	"encoding/binary"
	"errors"

	"golang.org/x/net/http2"
)

// Constants of HTTP/2 (RFC 9113, sections 4.1, 5.1.1, 6.5.1 and 6.9).
const (
	frameHeaderBytes = 9
	settingBytes     = 6
	streamIDMax      = 1<<31 - 1
	windowInitial    = 1<<16 - 1
	windowMax        = 1<<31 - 1
)

var (
	errMalformed = errors.New("demux: malformed HTTP/2 frame")
	errTooLarge  = errors.New("demux: HTTP/2 frame or header is too large")
)

// frame is an encoded HTTP/2 frame. A HEADERS frame includes its CONTINUATION frames, because no other frame may come
// between them.
type frame []byte

func (f frame) length() int                { return int(f[0])<<16 | int(f[1])<<8 | int(f[2]) }
func (f frame) kind() http2.FrameType      { return http2.FrameType(f[3]) }
func (f frame) has(flags http2.Flags) bool { return http2.Flags(f[4]).Has(flags) }
func (f frame) stream() uint32             { return uint31(f[5:]) }
func (f frame) payload() []byte            { return f[frameHeaderBytes : frameHeaderBytes+f.length()] }

func (f frame) endsStream() bool {
	return (f.kind() == http2.FrameData || f.kind() == http2.FrameHeaders) && f.has(http2.FlagDataEndStream)
}

func uint31(p []byte) uint32 { return binary.BigEndian.Uint32(p) & (1<<31 - 1) }

// firstFrame returns the frame at the start of p, or nil if that frame is incomplete. bounded is true for frames from
// the client, and enforces the size limits.
func firstFrame(p []byte, bounded bool) (frame, error) {
	for end, count := 0, 1; len(p) >= end+frameHeaderBytes; count++ {
		f := frame(p[end:])
		if (f.kind() == http2.FrameContinuation) != (end > 0) || f.stream() != frame(p).stream() {
			return nil, errMalformed
		}
		end += frameHeaderBytes + f.length()
		switch {
		case bounded && (f.length() > FrameBytesMax || end > headerBytesMax || count > headerFramesMax):
			return nil, errTooLarge
		case end <= len(p) && (frame(p).kind() != http2.FrameHeaders || f.has(http2.FlagHeadersEndHeaders)):
			return p[:end], nil
		}
	}
	return nil, nil
}

func (b *buffer) addFrame(kind http2.FrameType, flags http2.Flags, stream uint32, payload []byte) {
	n := len(payload)
	header := [frameHeaderBytes]byte{byte(n >> 16), byte(n >> 8), byte(n), byte(kind), byte(flags)}
	binary.BigEndian.PutUint32(header[5:], stream)
	b.add(header[:])
	b.add(payload)
}

// addNumbers adds a frame whose payload consists of 32-bit numbers.
func (b *buffer) addNumbers(kind http2.FrameType, stream uint32, numbers ...uint32) {
	payload := make([]byte, 0, 8)
	for _, n := range numbers {
		payload = binary.BigEndian.AppendUint32(payload, n)
	}
	b.addFrame(kind, 0, stream, payload)
}
