package revocations

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"

	"troupe/proto"
)

// List is a certificate revocation list whose signature has been verified. Inside a Record, it contains only that
// record's part of the serial numbers.
type List struct {
	// Signer is a hash of the name and the public key of the CA that has signed the list.
	Signer string `json:"signer"`
	Version
	// Serials are the serial numbers of the revoked certificates, in hexadecimal and sorted as strings.
	Serials []string `json:"-"`
}

// Has reports whether the list revokes a serial number.
func (l *List) Has(serial string) bool {
	_, found := slices.BinarySearch(l.Serials, serial)
	return found
}

// encode returns the text of a record of this list: a line of JSON, and then the serial numbers, separated by spaces.
func (l *List) encode(serials []string) string {
	header, _ := json.Marshal(l) // strings and numbers always encode
	return string(header) + "\n" + strings.Join(serials, " ")
}

// Record is a decoded proto.RevocationRecord.
type Record struct {
	ID string
	List
}

// decode parses the text of a record. It returns nil if this release cannot parse the text.
func decode(id, text string) *Record {
	header, serials, _ := strings.Cut(text, "\n")
	r := &Record{ID: id}
	if json.Unmarshal([]byte(header), &r.List) != nil {
		return nil
	}
	r.Serials = strings.Fields(serials)
	return r
}

// Decoder decodes revocation records and caches the results, so that each record is decoded only once. The zero value
// is ready for use, and is safe for concurrent use.
type Decoder struct {
	mu      sync.Mutex
	source  *proto.Revocations
	records []*Record
}

// Decode returns the records, sorted by ID. The caller must not change them.
func (d *Decoder) Decode(source *proto.Revocations) []*Record {
	d.mu.Lock()
	defer d.mu.Unlock()
	if source == d.source {
		return d.records
	}
	all := source.All()
	records := make([]*Record, 0, len(all))
	for _, id := range slices.Sorted(maps.Keys(all)) {
		i, known := slices.BinarySearchFunc(d.records, id, func(r *Record, id string) int { return cmp.Compare(r.ID, id) })
		if known {
			records = append(records, d.records[i])
		} else if r := decode(id, all[id].Text); r != nil {
			records = append(records, r)
		}
	}
	d.source, d.records = source, records
	return records
}
