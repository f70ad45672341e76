package proto

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
)

const (
	revocationIDBytes    = 16
	revocationIndexBytes = 8
)

// RevocationID returns the ID of a RevocationRecord, which holds revocations of client certificates encoded as text.
// The ID is a hash of the text, so if several members publish the same text, only one record is added.
func RevocationID(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:revocationIDBytes])
}

// Encode returns the record's value in the cluster bucket: the index in big-endian order, and then the text.
func (r RevocationRecord) Encode() []byte {
	return append(binary.BigEndian.AppendUint64(nil, uint64(r.Index)), r.Text...)
}

// DecodeRevocationRecord is the inverse of Encode. It fails if id is not the RevocationID of the decoded text.
func DecodeRevocationRecord(id string, value []byte) (r RevocationRecord, ok bool) {
	if len(value) < revocationIndexBytes {
		return r, false
	}
	r = RevocationRecord{Index(binary.BigEndian.Uint64(value)), string(value[revocationIndexBytes:])}
	return r, RevocationID(r.Text) == id
}
