// Package codec writes etcd's protobuf messages without the library: the records of the database, and the answers into
// which stored records are spliced.
package codec

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"

	"troupe/proto"
)

// Field numbers of the messages that are written by hand here, with their tags. A stored KeyValue is spliced into
// answers as it is, so answers need nothing but tags and lengths around stored bytes. The numbers are api/v3's
// (kv.proto and rpc.proto); a test decodes every one of them with the official types.
const (
	tagKeyValueKey     = 1<<3 | 2
	tagKeyValueCreate  = 2 << 3
	tagKeyValueMod     = 3 << 3
	tagKeyValueVersion = 4 << 3
	tagKeyValueValue   = 5<<3 | 2
	tagKeyValueLease   = 6 << 3

	tagHeader         = 1<<3 | 2 // of every answer
	tagHeaderRevision = 3 << 3

	tagRangeKeyValue = 2<<3 | 2
	tagRangeMore     = 3 << 3
	tagRangeCount    = 4 << 3

	tagPutPrevious = 2<<3 | 2

	tagDeleteDeleted  = 2 << 3
	tagDeletePrevious = 3<<3 | 2

	tagTxnSucceeded = 2 << 3
	tagTxnResponse  = 3<<3 | 2

	tagAlarms      = 2<<3 | 2
	tagAlarmMember = 1 << 3
	tagAlarmType   = 2 << 3

	tagLeaseID    = 2 << 3 // LeaseGrantResponse
	tagLeaseTTL   = 3 << 3
	tagAuthOn     = 2 << 3 // AuthStatusResponse
	tagAuthNumber = 3 << 3

	tagLeaseRecordID        = 1 << 3 // leasepb.Lease, the value of the lease bucket
	tagLeaseRecordTTL       = 2 << 3
	tagLeaseRecordRemaining = 3 << 3
)

// KeyValue is a decoded mvccpb.KeyValue whose bytes are parts of the encoding.
type KeyValue struct {
	Key, Value  []byte
	Create, Mod proto.Revision
	Version     int64
	Lease       proto.LeaseID
}

// sizeVarintField is the encoded size of a field with that value, whose tag is one byte; 0 for zero, which is
// omitted.
func sizeVarintField(v uint64) int {
	if v == 0 {
		return 0
	}
	return 1 + protowire.SizeVarint(v)
}

func appendVarintField(to []byte, tag byte, v uint64) []byte {
	if v == 0 {
		return to
	}
	return protowire.AppendVarint(append(to, tag), v)
}

// sizeBytesField is the encoded size of a field of n bytes, which is not omitted.
func sizeBytesField(n int) int { return 1 + protowire.SizeBytes(n) }

func appendBytesHead(to []byte, tag byte, n int) []byte {
	return protowire.AppendVarint(append(to, tag), uint64(n))
}

// Size is the encoded length.
func (kv *KeyValue) Size() int {
	n := sizeVarintField(uint64(kv.Create)) + sizeVarintField(uint64(kv.Mod)) +
		sizeVarintField(uint64(kv.Version)) + sizeVarintField(uint64(kv.Lease))
	if len(kv.Key) > 0 {
		n += sizeBytesField(len(kv.Key))
	}
	if len(kv.Value) > 0 {
		n += sizeBytesField(len(kv.Value))
	}
	return n
}

// appendTo appends the encoding: fields in ascending order, zero ones omitted, which is what etcd stores and hashes.
func (kv *KeyValue) appendTo(to []byte) []byte {
	if len(kv.Key) > 0 {
		to = append(appendBytesHead(to, tagKeyValueKey, len(kv.Key)), kv.Key...)
	}
	to = appendVarintField(to, tagKeyValueCreate, uint64(kv.Create))
	to = appendVarintField(to, tagKeyValueMod, uint64(kv.Mod))
	to = appendVarintField(to, tagKeyValueVersion, uint64(kv.Version))
	if len(kv.Value) > 0 {
		to = append(appendBytesHead(to, tagKeyValueValue, len(kv.Value)), kv.Value...)
	}
	return appendVarintField(to, tagKeyValueLease, uint64(kv.Lease))
}

// Encode returns the encoding.
func (kv *KeyValue) Encode() []byte { return kv.appendTo(make([]byte, 0, kv.Size())) }

// ParseKeyValue decodes a KeyValue. ok is false when the bytes are none; unknown fields are skipped.
func ParseKeyValue(b []byte) (kv KeyValue, ok bool) {
	for len(b) > 0 {
		number, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return kv, false
		}
		b = b[n:]
		switch kind {
		case protowire.BytesType:
			v, n := protowire.ConsumeBytes(b)
			if n < 0 {
				return kv, false
			}
			b = b[n:]
			switch number {
			case 1:
				kv.Key = v
			case 5:
				kv.Value = v
			}
		case protowire.VarintType:
			v, n := protowire.ConsumeVarint(b)
			if n < 0 {
				return kv, false
			}
			b = b[n:]
			kv.setNumber(number, v)
		default:
			n := protowire.ConsumeFieldValue(number, kind, b)
			if n < 0 {
				return kv, false
			}
			b = b[n:]
		}
	}
	return kv, true
}

func (kv *KeyValue) setNumber(number protowire.Number, v uint64) {
	switch number {
	case 2:
		kv.Create = proto.Revision(v)
	case 3:
		kv.Mod = proto.Revision(v)
	case 4:
		kv.Version = int64(v)
	case 6:
		kv.Lease = proto.LeaseID(v)
	}
}

// AppendTombstone appends what a watcher gets for a deletion. Without the last field it is what is stored.
func AppendTombstone(to, key []byte, mod proto.Revision) []byte {
	kv := KeyValue{Key: key}
	return appendVarintField(kv.appendTo(to), tagKeyValueMod, uint64(mod))
}

// TombstoneEvent gives what a watcher gets for a stored tombstone.
func TombstoneEvent(stored []byte, mod proto.Revision) []byte {
	event := make([]byte, 0, len(stored)+sizeVarintField(uint64(mod)))
	return appendVarintField(append(event, stored...), tagKeyValueMod, uint64(mod))
}

// LeaseRecord gives the record of the lease bucket.
func LeaseRecord(l proto.Lease) []byte {
	b := appendVarintField(nil, tagLeaseRecordID, uint64(l.ID))
	b = appendVarintField(b, tagLeaseRecordTTL, uint64(l.TTL))
	return appendVarintField(b, tagLeaseRecordRemaining, uint64(l.Remaining))
}

// TombstoneSize is the most that AppendTombstone appends.
func TombstoneSize(key []byte, mod proto.Revision) int {
	return sizeBytesField(len(key)) + sizeVarintField(uint64(mod))
}

// WithoutValue returns a record of the key bucket with an empty value. One that cannot be decoded is returned as it is.
func WithoutValue(record []byte) []byte {
	kv, ok := ParseKeyValue(record)
	if !ok {
		return record
	}
	kv.Value = nil
	return kv.Encode()
}

// Alarm is one raised alarm: which member, which kind.
type Alarm struct {
	Member proto.MemberID
	Type   pb.AlarmType
	// By is the request that raised it last, 0 if it was found in the file, which does not say. Nothing that is
	// replicated or answered depends on it.
	By proto.RequestID
}

// AlarmRecord gives the AlarmMember; it is the key in the alarm bucket too.
func AlarmRecord(a Alarm) []byte {
	b := appendVarintField(nil, tagAlarmMember, uint64(a.Member))
	return appendVarintField(b, tagAlarmType, uint64(uint32(a.Type)))
}

// EncodeAlarms gives the body, without header, of an AlarmResponse that lists the alarms of the type; NONE lists all.
func EncodeAlarms(alarms []Alarm, kind pb.AlarmType) []byte {
	var body []byte
	for _, a := range alarms {
		if kind == pb.AlarmType_NONE || kind == a.Type {
			member := AlarmRecord(a)
			body = append(appendBytesHead(body, tagAlarms, len(member)), member...)
		}
	}
	return body
}
