package gogo

import (
	"encoding/binary"
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
)

// As in package protowire, the consume functions in this file return the number of bytes read, or -1 for malformed
// input.

var errMalformed = errors.New("invalid wire-format data")

// field is a tag with its value. Fixed-size values and groups occur only as unknown fields, and have no value here.
type field struct {
	number   protowire.Number
	wireType protowire.Type
	varint   uint64
	bytes    []byte
}

// consumeField reads one field, or a whole group. Field numbers inside a group are not checked.
func consumeField(data []byte) (field, int) {
	f, size := consumeToken(data)
	if size < 0 || f.number <= 0 || f.wireType == protowire.EndGroupType {
		return f, -1
	}
	if f.wireType != protowire.StartGroupType {
		return f, size
	}
	for depth := 1; depth > 0; {
		inner, n := consumeToken(data[size:])
		switch {
		case n < 0:
			return f, -1
		case inner.wireType == protowire.StartGroupType:
			depth++
		case inner.wireType == protowire.EndGroupType:
			depth--
		}
		size += n
	}
	return f, size
}

// consumeToken reads a tag and its value, if it has one. The field number is truncated to 32 bits.
func consumeToken(data []byte) (field, int) {
	tag, tagSize := consumeVarint(data)
	if tagSize < 0 {
		return field{}, -1
	}
	f := field{number: protowire.Number(tag >> 3), wireType: protowire.Type(tag & 7)}
	data = data[tagSize:]
	size := -1
	switch f.wireType {
	case protowire.VarintType:
		f.varint, size = consumeVarint(data)
	case protowire.BytesType:
		f.bytes, size = consumeBytes(data)
	case protowire.Fixed32Type:
		size = 4
	case protowire.Fixed64Type:
		size = 8
	case protowire.StartGroupType, protowire.EndGroupType:
		size = 0
	}
	if size < 0 || size > len(data) {
		return f, -1
	}
	return f, tagSize + size
}

func consumeBytes(data []byte) ([]byte, int) {
	length, size := consumeVarint(data)
	if size < 0 || length > uint64(len(data)-size) {
		return nil, -1
	}
	end := size + int(length)
	return data[size:end], end
}

// consumeVarint reads up to ten bytes, and drops the bits beyond the 64th.
func consumeVarint(data []byte) (uint64, int) {
	var value uint64
	for i, b := range data[:min(len(data), binary.MaxVarintLen64)] {
		value |= uint64(b&0x7f) << (7 * i)
		if b < 0x80 {
			return value, i + 1
		}
	}
	return 0, -1
}
