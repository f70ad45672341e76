//go:build long

package damage

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

const (
	sectorBytes = 512
	// aimsMax bounds the search for a place where a fault changes something.
	aimsMax = 100_000
)

// faultKind is what a disk does to a file.
type faultKind string

const (
	flippedBit   faultKind = "flipped bit"
	zeroedSector faultKind = "zeroed sector"
	zeroedPage   faultKind = "zeroed page"
	// stalePage is a write that the disk acknowledged and dropped.
	stalePage faultKind = "stale page"
	// misplacedPage is a write that went to a wrong address.
	misplacedPage faultKind = "misplaced page"
	truncation    faultKind = "truncation"
	missingFile   faultKind = "missing file"
)

// moment is what a member is doing when its file is damaged.
type moment string

const (
	stopped moment = "stopped"
	killed  moment = "killed"
	running moment = "running"
	// restarted is running with an empty value cache, so that current values are read from the database too.
	restarted moment = "just restarted"
	// sending is running as the leader, and about to send the damaged file's contents to a member that is behind.
	sending moment = "leading a member that is behind"
)

// fault is the damage of one round.
type fault struct {
	file   fileKind
	kind   faultKind
	moment moment
	// earlier is what the newest file of the kind held some writes ago.
	earlier []byte

	// The rest is set by inject.
	path   string
	newest bool
	offset int
}

func pick[T fileKind | faultKind | moment | string](random *rand.Rand, choices ...T) T {
	return choices[random.IntN(len(choices))]
}

func newFault(random *rand.Rand, members int) *fault {
	moments := []moment{stopped, killed, running, restarted}
	if members > 1 {
		moments = append(moments, sending)
	}
	return &fault{
		file: pick(random, database, database, database, database, wal, wal, snapshot),
		kind: pick(random, flippedBit, flippedBit, flippedBit, zeroedSector, zeroedSector, zeroedPage,
			stalePage, stalePage, misplacedPage, truncation, missingFile),
		moment: pick(random, moments...),
	}
}

func (f *fault) String() string {
	return fmt.Sprintf("%s at %d of %s, %s", f.kind, f.offset, filepath.Base(f.path), f.moment)
}

// remember notes what a stale page goes back to.
func (f *fault) remember(t *testing.T, dir string) {
	paths := f.file.paths(t, dir)
	f.earlier = readWritten(t, paths[len(paths)-1])
}

// inject damages a file of a member that is stopped or frozen. It always changes the file.
func (f *fault) inject(t *testing.T, random *rand.Rand, dir string) {
	paths := f.file.paths(t, dir)
	newest := paths[len(paths)-1]
	f.path = newest
	if f.kind != stalePage {
		f.path = pick(random, newest, pick(random, paths...))
	}
	f.newest = f.path == newest
	data := readWritten(t, f.path)
	switch f.kind {
	case missingFile:
		must(t, os.Remove(f.path))
	case truncation:
		// A file system that loses a file's end cuts it at a block, or leaves it empty.
		unit := []int{1, pageBytes, pageBytes, len(data)}[random.IntN(4)]
		f.offset = f.file.aim(random, data) / unit * unit
		must(t, os.Truncate(f.path, int64(f.offset)))
	default:
		f.overwrite(t, random, data, readWritten(t, database.paths(t, dir)[0]))
	}
}

func (f *fault) overwrite(t *testing.T, random *rand.Rand, data, databaseData []byte) {
	file, err := os.OpenFile(f.path, os.O_WRONLY, 0)
	must(t, err)
	defer file.Close()
	for range aimsMax {
		offset := f.file.aim(random, data)
		block := f.wrongBlock(random, offset, data, databaseData)
		f.offset = offset - offset%len(block)
		block = block[:min(len(block), len(data)-f.offset)]
		if !bytes.HasPrefix(data[f.offset:], block) {
			_, err = file.WriteAt(block, int64(f.offset))
			must(t, err)
			return
		}
	}
	t.Fatalf("found no place for a %s in %s", f.kind, f.path)
}

// wrongBlock returns what replaces the byte, sector or page around the offset.
func (f *fault) wrongBlock(random *rand.Rand, offset int, data, databaseData []byte) []byte {
	switch f.kind {
	case flippedBit:
		return []byte{data[offset] ^ 1<<random.IntN(8)}
	case zeroedSector:
		return make([]byte, sectorBytes)
	case stalePage:
		return pageAround(f.earlier, offset)
	case misplacedPage:
		if random.IntN(2) == 0 {
			return pageAround(data, f.file.aim(random, data))
		}
		return pageAround(databaseData, database.aim(random, databaseData))
	}
	return make([]byte, pageBytes)
}

func pageAround(data []byte, offset int) []byte {
	page := make([]byte, pageBytes)
	copy(page, data[min(offset-offset%pageBytes, len(data)):])
	return page
}

func (f *fault) hitsARunningMember() bool {
	return !slices.Contains([]moment{stopped, killed}, f.moment)
}

// divertsWrites reports whether the member now writes to a file that no start would find.
func (f *fault) divertsWrites() bool {
	return f.hitsARunningMember() && f.kind == missingFile && f.newest && f.file != snapshot
}
