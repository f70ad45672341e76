//go:build long

package damage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
)

// fileKind is one of the kinds of files in a data directory.
type fileKind struct{ name, pattern string }

var (
	database = fileKind{"database", "member/snap/db"}
	wal      = fileKind{"WAL", "member/wal/0*.wal"}
	snapshot = fileKind{"snapshot file", "member/snap/0*.snap"}
)

// paths lists the files of this kind, oldest first.
func (k fileKind) paths(t *testing.T, dir string) []string {
	paths, err := filepath.Glob(filepath.Join(dir, k.pattern))
	must(t, err)
	return paths
}

// readWritten returns a file up to the preallocated zeros at its end, rounded up to a multiple of 256 KiB.
func readWritten(t *testing.T, path string) (data []byte) {
	file, err := os.Open(path)
	must(t, err)
	defer file.Close()
	chunk := make([]byte, 256<<10)
	for {
		n, err := file.Read(chunk)
		if !errors.Is(err, io.EOF) {
			must(t, err)
		}
		if bytes.Count(chunk[:n], []byte{0}) == n {
			return data
		}
		data = append(data, chunk[:n]...)
	}
}

// extent is a range of bytes in a file.
type extent struct{ offset, length int }

// aim returns a random offset in a file. The small parts on which much depends get more than their share of the hits.
func (k fileKind) aim(random *rand.Rand, data []byte) int {
	written := len(bytes.TrimRight(data, "\x00"))
	target := extent{0, written}
	chance := random.IntN(10)
	switch {
	case chance == 0: // in use or not
		target.length = min(written+2*pageBytes, len(data))
	case k == database && chance == 1:
		target = extent{random.IntN(2) * pageBytes, metaBytes}
	case k == database:
		pages := pagesInUse(data)
		target = pages[random.IntN(len(pages))]
		if chance <= 3 {
			target = pages[0] // holds the small buckets
		}
	case k == wal && chance == 1:
		target.length = min(written, 100)
	case k == wal && chance <= 3:
		target.length = min(written, pageBytes)
		target.offset = written - target.length
	}
	return target.offset + random.IntN(target.length)
}

// The layout of a bbolt file.
const (
	pageHeaderBytes, elementBytes, metaBytes = 16, 16, 80
	flagsOffset, countOffset                 = 8, 10
	rootOffset, transactionOffset            = 32, 64
	branchFlag, bucketFlag                   = 1, 1
)

var pageBytes = os.Getpagesize()

// pagesInUse returns the filled part of each page in the newest tree of a sound database, beginning with its root.
func pagesInUse(data []byte) (pages []extent) {
	order := binary.NativeEndian
	meta := data
	if order.Uint64(data[pageBytes+transactionOffset:]) > order.Uint64(data[transactionOffset:]) {
		meta = data[pageBytes:]
	}
	for queue := []uint64{order.Uint64(meta[rootOffset:])}; len(queue) > 0; queue = queue[1:] {
		if queue[0] == 0 { // a bucket that lies within its parent's page
			continue
		}
		used := extent{int(queue[0]) * pageBytes, pageHeaderBytes}
		page := data[used.offset:]
		for i := range int(order.Uint16(page[countOffset:])) {
			element := pageHeaderBytes + i*elementBytes
			field := func(n int) int { return int(order.Uint32(page[element+4*n:])) }
			if order.Uint16(page[flagsOffset:]) == branchFlag { // position, key size, page
				used.length = element + field(0) + field(1)
				queue = append(queue, order.Uint64(page[element+8:]))
				continue
			}
			value := element + field(1) + field(2) // flags, position, key size, value size
			used.length = value + field(3)
			if field(0) == bucketFlag {
				queue = append(queue, order.Uint64(page[value:]))
			}
		}
		pages = append(pages, used)
	}
	return pages
}
