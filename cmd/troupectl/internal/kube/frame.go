package kube

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// Since 1.38, Kubernetes can compress a value before it encrypts it. k8s.io/apiserver/pkg/storage/value/compression
// defines the frame:
//
//	"\x00k8s" | algorithm (1 byte) | CRC-32C of all other bytes (4 bytes, little-endian) | body
//
// The body is the value itself, or its length as a varint followed by a raw DEFLATE stream.
const (
	framePrefix      = "\x00k8s"
	frameHeaderBytes = 9
	algorithmNone    = 0
	algorithmDeflate = 1

	// inflatedBytesMax limits the size of a decompressed value, and so the memory that a crafted frame can use. Kubernetes
	// 1.38 compresses no value above 1.5 MiB.
	inflatedBytesMax = 4 << 20
)

// ErrUnknownCompression is returned for a frame with an unknown algorithm, which a later Kubernetes may have written.
var ErrUnknownCompression = errors.New("it is compressed by Kubernetes with an unknown algorithm")

func isFramed(value []byte) bool { return bytes.HasPrefix(value, []byte(framePrefix)) }

// Inflate returns the content of a value that Kubernetes has compressed. It returns any other value unchanged. If it
// fails, it returns the unchanged value together with the error.
func Inflate(value []byte) ([]byte, error) {
	if !isFramed(value) {
		return value, nil
	}
	if len(value) < frameHeaderBytes || !checksumAgrees(value) {
		return value, fmt.Errorf("%w (its checksum is wrong)", ErrDamaged)
	}
	body := value[frameHeaderBytes:]
	switch value[len(framePrefix)] {
	case algorithmNone:
		return body, nil
	case algorithmDeflate:
		content, err := inflateBody(body)
		if err != nil {
			return value, err
		}
		return content, nil
	}
	return value, ErrUnknownCompression
}

func checksumAgrees(frame []byte) bool {
	const checksumStart = len(framePrefix) + 1
	sum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	sum.Write(frame[:checksumStart])
	sum.Write(frame[frameHeaderBytes:])
	return sum.Sum32() == binary.LittleEndian.Uint32(frame[checksumStart:])
}

func inflateBody(body []byte) ([]byte, error) {
	length, lengthBytes := binary.Uvarint(body)
	if lengthBytes <= 0 {
		return nil, fmt.Errorf("%w (its length is missing)", ErrDamaged)
	}
	if length > inflatedBytesMax {
		return nil, ErrTooLarge
	}
	stream := flate.NewReader(bytes.NewReader(body[lengthBytes:]))
	content, err := io.ReadAll(io.LimitReader(stream, int64(length)+1))
	if err != nil || uint64(len(content)) != length {
		return nil, fmt.Errorf("%w (it does not inflate to its length)", ErrDamaged)
	}
	return content, nil
}
