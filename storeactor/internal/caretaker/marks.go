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

// mark records that the store had reached a revision by a certain time. Automatic compaction by time uses marks to find
// the revisions that are older than the retention period. A member saves its marks in a file, because a member that
// restarts more often than once per period would otherwise never compact.
//
// A wrong mark would make the member compact too much, so the file is protected against a changed clock and a changed
// database:
//
//   - The file contains ages instead of dates, and an age grows only while the member runs. So a clock that is wrong at
//     a start does no harm.
//   - A mark is used only if the database has the same record at the mark's revision. So if the file is left over from
//     before a restore, its marks do not apply to revisions that the restored cluster has written anew.
type mark struct {
	revision proto.Revision
	// checksum is the checksum of the revision's first record.
	checksum uint32
	// at is the time of the mark, measured from the member's current start. It is negative for a mark from before that
	// start.
	at time.Duration
}

// marks is a list of marks, oldest first.
type marks []mark

// reachedBy returns the newest revision that the store is known to have reached by the given time, or 0 if no mark is
// that old.
func (list marks) reachedBy(moment time.Duration) (revision proto.Revision) {
	for _, m := range list {
		if m.at <= moment {
			revision = m.revision
		}
	}
	return revision
}

// with returns the list of marks (revisions with the times by which they were reached) with next appended. period is
// the retention period. with leaves next out if the last mark has the same revision, or is less than
// period/marksPerPeriod older. Of the marks that are older than period, it keeps only the newest.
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

// markFormat is the format of one mark in the file that keeps the ages of revisions across restarts. It has the
// revision, the checksum of the revision's first record, and the age in milliseconds. The file consists of one line,
// which has a CRC-32 of the rest of the line, followed by the marks. Anything after that line is ignored, so the file
// can be overwritten in place with a shorter line.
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
