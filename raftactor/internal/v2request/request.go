// Package v2request decodes the log entries for etcd's v2 store, and tracks which keys they leave in that store.
package v2request

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// Request is a log entry for etcd's v2 store. Up to etcd 3.5, members publish their attributes and the cluster
// version with such entries, even if the v2 API is turned off.
type Request struct {
	ID                  uint64
	Method, Path, Value string
	// PrevValue, PrevIndex, MustExist and MustNotExist are conditions: the request fails unless they hold. A zero value
	// sets no condition.
	PrevValue               string
	PrevIndex               uint64
	MustExist, MustNotExist bool
	// Dir means that Path is a directory. Refresh means that the request renews the TTL and keeps the value.
	Dir, Recursive, Refresh bool
	// Expiration is when the key expires, or 0 for never. Time is the leader's time in a SYNC request. Both are in
	// nanoseconds since 1970.
	Expiration, Time int64
}

const (
	fieldID         protowire.Number = 1
	fieldMethod     protowire.Number = 2
	fieldPath       protowire.Number = 3
	fieldValue      protowire.Number = 4
	fieldDir        protowire.Number = 5
	fieldPrevValue  protowire.Number = 6
	fieldPrevIndex  protowire.Number = 7
	fieldPrevExist  protowire.Number = 8
	fieldExpiration protowire.Number = 9
	fieldRecursive  protowire.Number = 12
	fieldTime       protowire.Number = 15
	fieldRefresh    protowire.Number = 17
)

// The methods that change keys.
const (
	Put    = "PUT"
	Post   = "POST"
	Delete = "DELETE"
	Sync   = "SYNC"
)

var methods = []string{Put, Post, Delete, Sync, "QGET"}

// Decode decodes data as a v2 request, and returns false if it is not one. A v2 request begins with its ID in field 1
// and its method in field 2, whereas an InternalRaftRequest does not use field 2.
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
	number, _ := protowire.ConsumeVarint(value) // for a string field, this is the length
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
	case fieldDir:
		r.Dir = number != 0
	case fieldPrevValue:
		r.PrevValue = text
	case fieldPrevIndex:
		r.PrevIndex = number
	case fieldPrevExist:
		r.MustExist = number != 0
		r.MustNotExist = number == 0
	case fieldExpiration:
		r.Expiration = int64(number)
	case fieldTime:
		r.Time = int64(number)
	case fieldRefresh:
		r.Refresh = number != 0
	case fieldRecursive:
		r.Recursive = number != 0
	}
}
