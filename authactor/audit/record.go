package audit

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"troupe/proto"
	"troupe/proto/printable"
)

const (
	// keyBytesMax bounds a key or range end, and textBytesMax every other string.
	keyBytesMax  = 4096
	textBytesMax = 256
	// targetsMax and targetBytesMax bound the targets of one line, in number and in bytes of keys.
	targetsMax     = 1024
	targetBytesMax = 128 << 10

	timeLayout = "2006-01-02T15:04:05.000000Z"
)

// Kind classifies a record.
type Kind string

// The kinds of record.
const (
	Write      Kind = "write"
	AuthChange Kind = "auth-change"
	Login      Kind = "login"
	Denial     Kind = "denial"
	// Maintenance records the start of a snapshot download, a defragmentation, a hash of the database, or a base backup
	// that an operator has requested.
	Maintenance Kind = "maintenance"
)

// Record is one audited request. It has no field for values, passwords or tokens.
type Record struct {
	Kind Kind
	// User is empty for an anonymous caller. Remote is the caller's address.
	User, Remote string
	Operation    string
	Targets      []Target
	// Revision is the store's revision after the request, 0 if it is not known.
	Revision proto.Revision
	// Error is empty if the request succeeded.
	Error string
	// Unprivileged is set if the caller needed no permission to cause the record. If one caller causes many such
	// records, they are merged into one line.
	Unprivileged bool
}

// Target is something that a request acts on. Empty fields are left out of the line.
type Target struct {
	Op                     string
	Key, RangeEnd          []byte
	Lease                  int64
	User, Role, Permission string
	Member                 uint64
}

// recordJSON is the format of a line.
type recordJSON struct {
	Time           string         `json:"time"`
	Kind           Kind           `json:"kind"`
	User           string         `json:"user,omitempty"`
	Remote         string         `json:"remote,omitempty"`
	Operation      string         `json:"operation,omitempty"`
	Targets        []targetJSON   `json:"targets,omitempty"`
	TargetsOmitted int            `json:"targets_omitted,omitempty"`
	Revision       proto.Revision `json:"revision,omitempty"`
	Error          string         `json:"error,omitempty"`
	Truncated      bool           `json:"truncated,omitempty"`
	Lost           uint64         `json:"lost,omitempty"`
	Count          uint64         `json:"count,omitempty"`
}

// targetJSON is the format of a Target in a line. Lease and member IDs are hexadecimal strings, as etcdctl prints them,
// because many JSON parsers round 64-bit numbers.
type targetJSON struct {
	Op             string `json:"op,omitempty"`
	Key            string `json:"key,omitempty"`
	KeyBase64      []byte `json:"key_base64,omitempty"`
	RangeEnd       string `json:"range_end,omitempty"`
	RangeEndBase64 []byte `json:"range_end_base64,omitempty"`
	Lease          string `json:"lease,omitempty"`
	User           string `json:"user,omitempty"`
	Role           string `json:"role,omitempty"`
	Permission     string `json:"permission,omitempty"`
	Member         string `json:"member,omitempty"`
}

// line is an encoded record with its newline.
type line []byte

func recordLine(now time.Time, r *Record) line {
	if l, ok := plainLine(now, r); ok {
		return l
	}
	return toJSON(r).encode(now)
}

func toJSON(r *Record) *recordJSON {
	j := &recordJSON{Kind: r.Kind, Revision: r.Revision}
	j.User, j.Remote, j.Operation, j.Error = j.text(r.User), j.text(r.Remote), j.text(r.Operation), j.text(r.Error)
	for i, size := 0, 0; i < min(len(r.Targets), targetsMax) && size < targetBytesMax; i++ {
		t := &r.Targets[i]
		j.Targets = append(j.Targets, j.target(t))
		size += min(len(t.Key), keyBytesMax) + min(len(t.RangeEnd), keyBytesMax)
	}
	j.TargetsOmitted = len(r.Targets) - len(j.Targets)
	return j
}

func lostLine(now time.Time, records uint64) line {
	return (&recordJSON{Kind: "lost", Lost: records}).encode(now)
}

func (j *recordJSON) encode(now time.Time) line {
	j.Time = now.UTC().Format(timeLayout)
	encoded, _ := json.Marshal(j) // strings, bytes and integers always encode
	return printable.Line(append(encoded, '\n'))
}

func (j *recordJSON) target(t *Target) targetJSON {
	out := targetJSON{Op: j.text(t.Op), User: j.text(t.User), Role: j.text(t.Role), Permission: j.text(t.Permission)}
	out.Key, out.KeyBase64 = j.key(t.Key)
	out.RangeEnd, out.RangeEndBase64 = j.key(t.RangeEnd)
	if t.Lease != 0 {
		out.Lease = strconv.FormatInt(t.Lease, 16)
	}
	if t.Member != 0 {
		out.Member = strconv.FormatUint(t.Member, 16)
	}
	return out
}

func (j *recordJSON) text(s string) string {
	if len(s) > textBytesMax {
		s, j.Truncated = strings.Clone(s[:textBytesMax]), true
	}
	return s
}

// key returns a key as text if a JSON string can hold it without loss, and otherwise as bytes.
func (j *recordJSON) key(key []byte) (string, []byte) {
	if len(key) > keyBytesMax {
		key, j.Truncated = key[:keyBytesMax], true
	}
	if utf8.Valid(key) {
		return string(key), nil
	}
	return "", key
}
