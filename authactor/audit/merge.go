package audit

import (
	"bytes"
	"net"
	"time"
)

// A client needs no permission to cause a record, and can cause thousands a second. They would fill the disk, which
// often holds the data too. So each caller has an allowance for such records. Beyond it they are counted, and one line
// in each mergeInterval has the last of them and their number. The allowance returns after a pause.
//
// Neither keys, operations nor connections tell callers apart, because a client can vary them.
const (
	// allowanceBytes holds about 80 typical lines.
	allowanceBytes = 16 << 10
	mergeInterval  = 10 * time.Second
	forgetAfter    = time.Minute
	// callersMax bounds the allowances. Any further callers share one.
	callersMax = 64
)

type caller struct {
	kind       Kind
	user, host string
}

type allowance struct {
	left     int
	lastSeen time.Time
	// merged is the last record that was only counted, or nil.
	merged *recordJSON
}

// merger belongs to the actor.
type merger map[caller]*allowance

// briefOf returns a record with at most the start of its first target. It keeps no reference to r.
func briefOf(r *Record) *recordJSON {
	short := *r
	short.Targets = nil
	cut := false
	if len(r.Targets) > 0 {
		t := r.Targets[0]
		cut = max(len(t.Key), len(t.RangeEnd)) > textBytesMax
		t.Key = bytes.Clone(t.Key[:min(len(t.Key), textBytesMax)])
		t.RangeEnd = bytes.Clone(t.RangeEnd[:min(len(t.RangeEnd), textBytesMax)])
		short.Targets = []Target{t}
	}
	j := toJSON(&short)
	j.TargetsOmitted = len(r.Targets) - len(short.Targets)
	j.Truncated = j.Truncated || cut
	return j
}

// admit returns the line to write at once, or nil if the record is only counted.
func (m merger) admit(now time.Time, full line, brief *recordJSON) line {
	host, _, _ := net.SplitHostPort(brief.Remote) // empty for a Unix socket
	who := caller{brief.Kind, brief.User, host}
	if m[who] == nil && len(m) >= callersMax {
		who = caller{}
	}
	a, known := m[who]
	if !known {
		a = &allowance{left: allowanceBytes}
		m[who] = a
	}
	a.lastSeen = now
	if len(full) <= a.left {
		a.left -= len(full)
		return full
	}
	a.left = 0
	if !known {
		return brief.encode(now)
	}
	brief.Count = 1
	if a.merged != nil {
		brief.Count += a.merged.Count
	}
	a.merged = brief
	return nil
}

// flush appends a line for each caller with counted records, and forgets the callers that have paused.
func (m merger) flush(now time.Time, lines []byte) []byte {
	for who, a := range m {
		if a.merged != nil {
			lines = append(lines, a.merged.encode(a.lastSeen)...)
			a.merged = nil
		}
		if now.Sub(a.lastSeen) >= forgetAfter {
			delete(m, who)
		}
	}
	return lines
}
