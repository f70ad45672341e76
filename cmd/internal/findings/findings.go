// Package findings reads and writes the file member/findings. A finding is a record of a fault, such as corruption,
// that one of the member's checks has found.
//
// The file has two slots of a fixed size, whose disk space is allocated before any fault is found. A write overwrites
// the older slot in place. So a write needs no new space on a full disk, and a crash during a write leaves the newer
// slot intact. A slot is one line: the CRC-32 of a JSON object in hexadecimal, a space, the JSON object, and padding
// with spaces up to the slot's size.
//
// etcd, its tools and troupe before 0.6.0 never update the file, even when they replace the database or WAL that a
// finding is about. So a finding can be outdated, and package walmatch decides which findings still apply. troupe 0.6.0
// ignores a finding's "owner" field, and drops the field when it writes the file.
package findings

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"troupe/proto"
	"troupe/raftactor/disk"
)

const (
	slotBytes = 16 << 10
	// textBytesMax limits the File, Place and Reason of a finding, so that a slot can hold one finding of every kind.
	textBytesMax = 600
)

// Stored is a finding as the file holds it. At is when the fault was last found.
type Stored struct {
	proto.Finding
	At    time.Time `json:"at"`
	Owner Owner     `json:"owner,omitzero"`
}

// Owner identifies the member in whose files a fault was found. The IDs come from the member's WAL.
type Owner struct {
	Member  proto.MemberID  `json:"member"`
	Cluster proto.ClusterID `json:"cluster"`
}

// Unknown reports whether the owner was not recorded. That happens if troupe 0.6.0 stored the finding, or if no WAL
// could be read.
func (o Owner) Unknown() bool { return o == Owner{} }

// Differs reports whether two owners are known to be different members.
func (o Owner) Differs(other Owner) bool { return o != other && !o.Unknown() && !other.Unknown() }

// List holds the last finding of each kind.
type List []Stored

// Of returns the finding of a kind.
func (l List) Of(kind proto.FindingKind) (_ Stored, found bool) {
	i := slices.IndexFunc(l, func(s Stored) bool { return s.Kind == kind })
	if i < 0 {
		return Stored{}, false
	}
	return l[i], true
}

// Without returns a copy of l without the finding of the given kind.
func (l List) Without(kind proto.FindingKind) List {
	return slices.DeleteFunc(slices.Clone(l), func(s Stored) bool { return s.Kind == kind })
}

// With is WithOwned for a finding whose owner is unknown.
func (l List) With(f proto.Finding, at time.Time) List { return l.WithOwned(f, Owner{}, at) }

// WithOwned returns a copy of l in which the fault record f replaces any earlier finding of the same kind. If f has no
// Evidence, by which a later check recognizes the same fault, f inherits the Evidence of the earlier finding, unless
// that finding is known to belong to another member.
func (l List) WithOwned(f proto.Finding, owner Owner, at time.Time) List {
	if earlier, found := l.Of(f.Kind); found && f.Evidence == "" && !earlier.Owner.Differs(owner) {
		f.Evidence = earlier.Evidence
	}
	for _, text := range []*string{&f.File, &f.Place, &f.Reason} {
		if len(*text) > textBytesMax {
			*text = strings.ToValidUTF8((*text)[:textBytesMax], "")
		}
	}
	return append(l.Without(f.Kind), Stored{f, at.UTC().Truncate(time.Second), owner})
}

// slot is the content of one half of the file member/findings. Slots with an even Sequence are stored in the first
// half, and those with an odd Sequence in the second.
type slot struct {
	Sequence uint64 `json:"sequence"`
	Findings List   `json:"findings"`
}

// Path returns the path of the file in a data directory.
func Path(dataDir string) string { return filepath.Join(dataDir, "member", "findings") }

// Read returns the stored findings. It returns none if the file does not exist, and an error if the file cannot be
// read.
func Read(d disk.Disk, dataDir string) (List, error) {
	file, err := d.Open(Path(dataDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // the file was only read, so a failed close loses nothing
	content, _, err := readSlots(file)
	return newestOf(content).Findings, err
}

// Update calls change with the stored findings, and durably stores the result. If the file does not exist, Update
// creates it at its full size.
func Update(d disk.Disk, dataDir string, change func(List) List) error {
	file, err := d.Open(Path(dataDir))
	if errors.Is(err, fs.ErrNotExist) {
		file, err = d.Create(Path(dataDir))
	}
	if err != nil {
		return err
	}
	changed, err := update(file, change)
	if err := errors.Join(err, file.Close()); err != nil {
		return fmt.Errorf("write %s: %w", Path(dataDir), err)
	}
	if !changed {
		return nil
	}
	return d.SyncDir(filepath.Dir(Path(dataDir)), disk.CreateDir)
}

// update passes the stored findings to change, and stores a different result in the older slot. The file consists of
// two slots, which hold the last two versions of the findings. update reports whether the findings have changed or the
// file has grown.
//
// First, update writes the file's present content back, padded to its full size, and syncs it. If an earlier sync
// failed, the newer slot may be only in the page cache. The older slot would then be the only one on disk, and it must
// not be overwritten until the newer slot is safe.
func update(file disk.File, change func(List) List) (changed bool, err error) {
	content, size, err := readSlots(file)
	if err != nil {
		return false, err
	}
	if err := writeSynced(file, content, 0); err != nil {
		return false, err
	}
	newest := newestOf(content)
	next := slot{Sequence: newest.Sequence + 1, Findings: change(newest.Findings)}
	if slices.Equal(next.Findings, newest.Findings) {
		return size < len(content), nil
	}
	line, err := next.encode()
	if err != nil {
		return false, err
	}
	return true, writeSynced(file, line, int64(next.Sequence%2)*slotBytes)
}

func writeSynced(file disk.File, content []byte, offset int64) error {
	if _, err := file.WriteAt(content, offset); err != nil {
		return err
	}
	return file.Sync(disk.Open)
}

// readSlots returns the content of both slots, which are the two fixed-size halves of the file, and the size of the
// file. If the file is too short, the content is padded with spaces. Writing those spaces allocates the disk space,
// whereas a hole or an unwritten extent can need new space when it is filled later.
func readSlots(file disk.File) (content []byte, size int, err error) {
	content = make([]byte, 2*slotBytes)
	size, err = file.ReadAt(content, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, 0, err
	}
	return append(content[:size], bytes.Repeat([]byte{' '}, 2*slotBytes-size)...), size, nil
}

// newestOf returns the valid slot with the highest Sequence, or the zero slot if neither is valid.
func newestOf(content []byte) (newest slot) {
	for line := range slices.Chunk(content, slotBytes) {
		if s, valid := decode(line); valid && s.Sequence > newest.Sequence {
			newest = s
		}
	}
	return newest
}

func checksumOf(object []byte) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE(object)) }

func (s slot) encode() ([]byte, error) {
	object, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	line := fmt.Appendf(nil, "%s %s", checksumOf(object), object)
	if len(line) >= slotBytes {
		return nil, fmt.Errorf("the findings take %d bytes, and the file has space for %d", len(line), slotBytes-1)
	}
	line = append(line, bytes.Repeat([]byte{' '}, slotBytes-1-len(line))...)
	return append(line, '\n'), nil
}

func decode(line []byte) (s slot, valid bool) {
	checksum, object, _ := bytes.Cut(bytes.TrimSpace(line), []byte{' '})
	valid = string(checksum) == checksumOf(object) && json.Unmarshal(object, &s) == nil
	return s, valid
}
