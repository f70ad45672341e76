package caretaker

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
	"time"

	"troupe/proto"
)

// mark says that the store had reached a revision by some moment. A member keeps its marks in a file, or one that
// restarts more often than its retention would never compact.
//
// A wrong mark would compact too much, so the file relies on nothing outside it:
//
//   - It holds ages, not dates, and only the time in which the member runs adds to them. A clock that is wrong at a
//     start does no harm.
//   - A mark counts only if the database has the same record at its revision. So a file that has outlived a restore
//     says nothing about the revisions that are written anew.
type mark struct {
	revision proto.Revision
	// checksum is that of the revision's first record.
	checksum uint32
	// at is the time since this start. It is negative for the mark of an earlier run.
	at time.Duration
}

// marks are in the order of time.
type marks []mark

// reachedBy returns the newest revision that is known to have been reached by a moment, or 0.
func (list marks) reachedBy(moment time.Duration) (revision proto.Revision) {
	for _, m := range list {
		if m.at <= moment {
			revision = m.revision
		}
	}
	return revision
}

// with adds a mark, unless it is close to the last one. Of those that are older than the period, one is kept.
func (list marks) with(next mark, period time.Duration) marks {
	for len(list) > 1 && next.at-list[1].at >= period {
		list = list[1:]
	}
	if len(list) > 0 {
		last := list[len(list)-1]
		if last.revision == next.revision || next.at-last.at < period/marksPerPeriod {
			return list
		}
	}
	return append(list, next)
}

// The file is one line: a CRC-32 of the rest, and for each mark its revision, its checksum and its age in milliseconds.
// Whatever follows the line is ignored, so that it can be overwritten in place.
const markFormat = "%d:%x:%d"

var errMarksDamaged = errors.New("the file is damaged")

func lineChecksum(body []byte) []byte { return fmt.Appendf(nil, "%08x", crc32.ChecksumIEEE(body)) }

func (list marks) encode(now time.Duration) []byte {
	var body []byte
	for _, m := range list {
		body = fmt.Appendf(body, " "+markFormat, m.revision, m.checksum, (now - m.at).Milliseconds())
	}
	return fmt.Appendf(lineChecksum(body), "%s\n", body)
}

func decodeMarks(content []byte) (list marks, err error) {
	if len(content) == 0 {
		return nil, nil
	}
	line, _, _ := bytes.Cut(content, []byte("\n"))
	body := line[min(len(line), 2*crc32.Size):]
	if !bytes.HasPrefix(line, lineChecksum(body)) {
		return nil, errMarksDamaged
	}
	for field := range strings.FieldsSeq(string(body)) {
		var m mark
		var age int64
		if _, err := fmt.Sscanf(field, markFormat, &m.revision, &m.checksum, &age); err != nil {
			return nil, errMarksDamaged
		}
		m.at = -time.Duration(age) * time.Millisecond
		list = append(list, m)
	}
	return list, nil
}
