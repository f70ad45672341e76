package gogotest

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// seedDepth reaches from an entry to the operations of a nested transaction.
const seedDepth = 5

// oddFields are unknown in every message.
var oddFields = []string{
	"\x98\x06\x01",                     // field 99 as a varint
	"\x9a\x06\x01x",                    // as bytes
	"\x9d\x061234",                     // as 32 bits
	"\x99\x0612345678",                 // as 64 bits
	"\x98\x86\x00\x01",                 // with a padded tag
	"\x9b\x06\x9c\x06",                 // as a group
	"\x9b\x06\x0c",                     // as a group that ends with another number
	"\x9b\x06\x00\x00\x03\x04\x9c\x06", // as a group that holds field 0
	"\x98\x06\xff\xff\xff\xff\xff\xff\xff\xff\xff\x7f",             // as a varint of 70 bits
	"\x80\x80\x80\x80\x10\x01",                                     // field 2^29
	"\x98\x86\x80\x80\x80\x01\x01",                                 // field 2^32 + 99
	"\x9b\x06", "\x9c\x06", "\x9a\x06\x05", "\x9e\x06", "\x00\x00", // malformed for both decoders
}

// Seeds returns encodings of a message that try each of its fields, nested ones too: with both common wire types, with
// text that is not UTF-8, twice, and beside unknown fields.
func Seeds(message protoreflect.MessageDescriptor) [][]byte { return seeds(message, seedDepth) }

func seeds(message protoreflect.MessageDescriptor, depth int) (all [][]byte) {
	var scalars []byte // a valid value for each
	for i := range message.Fields().Len() {
		f := message.Fields().Get(i)
		number := f.Number()
		all = append(all, varintField(number, 1), varintField(number, 1<<63+1<<31), bytesField(number, nil),
			bytesField(number, []byte("0")), bytesField(number, []byte("jos\xe9")),
			slices.Concat(bytesField(number, []byte("\x0a\x01k")), bytesField(number, []byte("\x12\x01v"))))
		switch {
		case f.Kind() == protoreflect.StringKind || f.Kind() == protoreflect.BytesKind:
			scalars = append(scalars, bytesField(number, []byte(f.Name()))...)
		case f.Message() == nil:
			scalars = append(scalars, varintField(number, 1)...)
		case depth > 0:
			for _, nested := range seeds(f.Message(), depth-1) {
				all = append(all, bytesField(number, nested))
			}
		}
	}
	for _, odd := range oddFields {
		all = append(all, slices.Concat(scalars, []byte(odd)))
	}
	return append(all, scalars)
}

func varintField(number protowire.Number, value uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(nil, number, protowire.VarintType), value)
}

func bytesField(number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), value)
}
