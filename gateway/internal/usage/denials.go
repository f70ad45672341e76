package usage

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"troupe/authactor"
)

const (
	// denialsMax limits the number of clients whose last denial is kept. denialAge is how long a denial is kept.
	denialsMax = 256
	denialAge  = 24 * time.Hour
	// DeniedBytesMax is the length at which a Denial's client name, user name and keys are truncated.
	DeniedBytesMax = 512
)

// Denial is a client's call that was refused for lack of a user or a permission.
type Denial struct {
	At                        time.Time
	Client, Remote, Operation string
	// User is empty if the call had neither a token nor a certificate that names a user.
	User  string
	Needs authactor.Needs
	// Count is the number of the client's denials since the client was added to Denials.
	Count int64
}

// Denials has the last denial of each client. It is safe for concurrent use, and the zero value is empty.
type Denials struct {
	mu   sync.Mutex
	last map[string]Denial
}

// Note stores a copy of d as its client's last denial. If the table is full, a new client replaces the client with the
// oldest denial.
func (t *Denials) Note(d Denial) {
	cut := func(name string) string { return strings.Clone(name[:min(len(name), DeniedBytesMax)]) }
	d.Client = cut(d.Client)
	d.User = cut(d.User)
	d.Needs.Ranges = slices.Clone(d.Needs.Ranges)
	for i := range d.Needs.Ranges {
		r := &d.Needs.Ranges[i]
		r.Key = bytes.Clone(r.Key[:min(len(r.Key), DeniedBytesMax)])
		r.End = bytes.Clone(r.End[:min(len(r.End), DeniedBytesMax)])
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	earlier, known := t.last[d.Client]
	if !known && len(t.last) == denialsMax {
		oldest := d
		for _, other := range t.last {
			if oldest.Client == d.Client || other.At.Before(oldest.At) {
				oldest = other
			}
		}
		delete(t.last, oldest.Client)
	}
	if t.last == nil {
		t.last = map[string]Denial{}
	}
	d.Count = earlier.Count + 1
	t.last[d.Client] = d
}

// Recent lists the denials, the newest first. The caller must not change their ranges.
func (t *Denials) Recent(now time.Time) []Denial {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.last, func(_ string, d Denial) bool { return now.Sub(d.At) > denialAge })
	return slices.SortedFunc(maps.Values(t.last), func(a, b Denial) int {
		return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.Client, b.Client))
	})
}
