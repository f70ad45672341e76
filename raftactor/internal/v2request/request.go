// Package v2request reads the log entries of etcd's v2 store, and follows which keys they leave in it.
package v2request

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// Request is an entry for etcd's v2 store. Up to 3.5, members publish their attributes and the cluster version this
// way, even with the v2 API turned off.
type Request struct {
	ID                  uint64
	Method, Path, Value string
	// Conditional means that the request fails unless the key has a certain value or index.
	Conditional bool
	Recursive   bool
}

const (
	fieldID        protowire.Number = 1
	fieldMethod    protowire.Number = 2
	fieldPath      protowire.Number = 3
	fieldValue     protowire.Number = 4
	fieldPrevValue protowire.Number = 6
	fieldPrevIndex protowire.Number = 7
	fieldRecursive protowire.Number = 12
)

// The methods that change keys.
const (
	Put    = "PUT"
	Post   = "POST"
	Delete = "DELETE"
)

var methods = []string{Put, Post, Delete, "QGET", "SYNC"}

// Decode returns false unless data is a v2 request. Those begin with their ID and method, whereas an
// InternalRaftRequest does not use field 2.
func Decode(data []byte) (Request, bool) {
	var r Request
	if len(data) == 0 || uint64(data[0]) != protowire.EncodeTag(fieldID, protowire.VarintType) {
		return r, false
	}
	for len(data) > 0 {
		field, kind, size := protowire.ConsumeField(data)
		if size < 0 || field > fieldMethod && r.Method == "" {
			return r, false
		}
		_, tagSize := protowire.ConsumeVarint(data)
		r.set(field, kind, data[tagSize:size])
		data = data[size:]
	}
	return r, slices.Contains(methods, r.Method)
}

func (r *Request) set(field protowire.Number, kind protowire.Type, value []byte) {
	number, _ := protowire.ConsumeVarint(value) // or the length of the text
	var text string
	if kind == protowire.BytesType {
		text, _ = protowire.ConsumeString(value)
	}
	switch field {
	case fieldID:
		r.ID = number
	case fieldMethod:
		r.Method = text
	case fieldPath:
		r.Path = text
	case fieldValue:
		r.Value = text
	case fieldPrevValue, fieldPrevIndex:
		r.Conditional = r.Conditional || number != 0
	case fieldRecursive:
		r.Recursive = number != 0
	}
}
