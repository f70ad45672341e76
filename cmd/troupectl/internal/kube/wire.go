package kube

import (
	"cmp"
	"errors"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

const (
	varint    = protowire.VarintType
	delimited = protowire.BytesType
)

var (
	errMalformed = errors.New("a field is malformed or cut off")
	errWireType  = errors.New("a field has the wrong type")
	errRepeated  = errors.New("a field appears twice")
)

// record is one occurrence of a field in protobuf's wire format. A length-delimited record has its value in data, and
// any other record in integer.
type record struct {
	number   protowire.Number
	wireType protowire.Type
	integer  uint64
	data     []byte
}

// readRecords returns a message's records, sorted by field number. The records of a repeated field keep their order.
func readRecords(data []byte) ([]record, error) {
	var records []record
	for len(data) > 0 {
		number, wireType, size := protowire.ConsumeTag(data)
		if size < 0 {
			return nil, errMalformed
		}
		data = data[size:]
		r := record{number: number, wireType: wireType}
		switch wireType {
		case varint:
			r.integer, size = protowire.ConsumeVarint(data)
		case delimited:
			r.data, size = protowire.ConsumeBytes(data)
		case protowire.Fixed64Type:
			r.integer, size = protowire.ConsumeFixed64(data)
		case protowire.Fixed32Type:
			var integer uint32
			integer, size = protowire.ConsumeFixed32(data)
			r.integer = uint64(integer)
		default: // Kubernetes does not use protobuf groups
			return nil, errMalformed
		}
		if size < 0 {
			return nil, errMalformed
		}
		data = data[size:]
		records = append(records, r)
	}
	slices.SortStableFunc(records, func(a, b record) int { return cmp.Compare(a.number, b.number) })
	return records, nil
}

// cutField splits sorted records into the records of the first field, and the rest.
func cutField(records []record) (first, rest []record) {
	n := 1
	for n < len(records) && records[n].number == records[0].number {
		n++
	}
	return records[:n], records[n:]
}

// readTuple returns the records of a message's fields 1, 2 and so on, which must have the given wire types. A missing
// field gets a record with a zero value.
func readTuple(data []byte, types ...protowire.Type) ([]record, error) {
	records, err := readRecords(data)
	if err != nil {
		return nil, err
	}
	tuple := make([]record, len(types))
	for i, wireType := range types {
		tuple[i].wireType = wireType
	}
	for _, r := range records {
		if int(r.number) > len(types) {
			break
		}
		if r.wireType != types[r.number-1] {
			return nil, errWireType
		}
		tuple[r.number-1] = r
	}
	return tuple, nil
}
