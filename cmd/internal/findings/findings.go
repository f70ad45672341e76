// Package findings reads and writes member/findings, in which a member keeps what its checks have found.
//
// The file has two slots of a fixed size, which are filled before anything is found. A write replaces the older slot in
// place. So it needs no new space on a full disk, and a crash during it leaves the newer slot whole. A slot is one
// line: the CRC-32 of a JSON object in hexadecimal, a space, that object, and spaces up to the slot's size.
//
// etcd, its tools and troupe before 0.6.0 leave the file alone, also when they replace the files that it speaks of.
// Package walmatch tells which findings still count. 0.6.0 ignores a finding's "owner", and drops it when it writes.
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
	// textBytesMax bounds each text of a finding, so that one of every kind fits a slot.
	textBytesMax = 600
)

// Stored is a finding with the time at which it was last made.
type Stored struct {
	proto.Finding
	At    time.Time `json:"at"`
	Owner Owner     `json:"owner,omitzero"`
}

// Owner is the member in whose files a finding was made, as its WAL names it.
type Owner struct {
	Member  proto.MemberID  `json:"member"`
	Cluster proto.ClusterID `json:"cluster"`
}

// Unknown reports whether 0.6.0 has stored the finding, or no WAL could be read.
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

// Without returns a copy that lacks the finding of a kind.
func (l List) Without(kind proto.FindingKind) List {
	return slices.DeleteFunc(slices.Clone(l), func(s Stored) bool { return s.Kind == kind })
}

// With is WithOwned for a finding whose owner is unknown.
func (l List) With(f proto.Finding, at time.Time) List { return l.WithOwned(f, Owner{}, at) }

// WithOwned returns a copy in which a finding replaces that of its kind. One without evidence keeps the earlier
// evidence, unless that is another member's.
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

// slot is the content of one half of the file. An even sequence number belongs to the first half.
type slot struct {
	Sequence uint64 `json:"sequence"`
	Findings List   `json:"findings"`
}

// Path returns the path of the file in a data directory.
func Path(dataDir string) string { return filepath.Join(dataDir, "member", "findings") }

// Read returns the stored findings. A file that is missing holds none, and one that cannot be read is an error.
func Read(d disk.Disk, dataDir string) (List, error) {
	file, err := d.Open(Path(dataDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // it was only read
	content, _, err := readSlots(file)
	return newestOf(content).Findings, err
}

// Update replaces the findings by what change makes of them, durably. It creates the file with its space if necessary.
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

// update first writes the file again as it reads it, filled to its size. If an earlier sync has failed, the newer slot
// is only in the page cache, and the older one is all that a reboot would leave.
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

// readSlots returns both slots, and the size of the file. What it lacks is spaces, because a hole or an unwritten
// extent can need space when it is filled.
func readSlots(file disk.File) (content []byte, size int, err error) {
	content = make([]byte, 2*slotBytes)
	size, err = file.ReadAt(content, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, 0, err
	}
	return append(content[:size], bytes.Repeat([]byte{' '}, 2*slotBytes-size)...), size, nil
}

// newestOf returns the valid slot that was written last, or a zero one.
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
