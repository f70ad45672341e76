package audit

import (
	"bytes"
	"net"
	"time"
)

// A client without any permission can cause thousands of audit records a second, for example by failed logins. Those
// records would fill the disk, which often holds the member's data too. So each caller has an allowance of
// allowanceBytes for such records. Once the allowance is used up, the caller's records are merged: one line in each
// mergeInterval has the last record and the number of records. A caller gets a new allowance after it has caused no
// such record for forgetAfter.
//
// A caller is identified by the kind of record, the user and the host. Keys, operations and connections are left out,
// because a client could vary them to get more allowances. Beyond callersMax, all further callers share one allowance.
const (
	// allowanceBytes holds about 80 typical lines.
	allowanceBytes = 16 << 10
	mergeInterval  = 10 * time.Second
	forgetAfter    = time.Minute
	// callersMax is how many callers get an allowance of their own. All further callers share one allowance.
	callersMax = 64
)

type caller struct {
	kind       Kind
	user, host string
}

type allowance struct {
	left     int
	lastSeen time.Time
	// merged is the last of the caller's records that were only counted and not written, because the caller had used up
	// its byte allowance. Its Count is the number of those records. It is nil if there was no such record since the last
	// flush.
	merged *recordJSON
}

// merger has the allowance of each caller. Only the audit actor uses it, so it needs no lock.
type merger map[caller]*allowance

// briefOf returns a short form of r, for the summary line that replaces the records of a caller that causes too many.
// The short form has only the first target, whose key and range end are cut to textBytesMax. It keeps no reference to
// r.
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

// admit charges a record to its caller's allowance of log bytes, and returns the line to write at once. It returns nil
// if the allowance is used up, so that the record is only counted until the next flush. A caller's first record is
// always written, in its brief form if the full line exceeds the allowance.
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

// flush appends one line for each caller that has merged records. It also deletes the callers that have been inactive
// for forgetAfter, which renews their allowance.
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
