package boltfile

import (
	"bytes"
	"encoding/binary"
	"os"
	"slices"
	"sort"
	"sync"
	"time"

	"troupe/proto"
)

const (
	// mergedLeafRecords is the number of records up to which bbolt merges a leaf with a neighbour after one deletion.
	mergedLeafRecords = 2
	// prefetchPageBytesMax bounds the size of a prefetched page, so that a corrupt header cannot cause gigabytes to be
	// read.
	prefetchPageBytesMax = 64 << 20
	// pagingLasts is for how long Paging returns true after a major page fault. Prefetching prevents such faults, so it
	// turns itself off from time to time, and the next fault turns it on again.
	pagingLasts = time.Second
)

// lastFault holds the process's count of major page faults, and the time at which that count was first seen.
var lastFault struct {
	sync.Mutex
	count int64
	seen  time.Time
}

// Paging implements dbfile.Prefetcher.
func (*view) Paging() bool {
	count := majorFaults()
	lastFault.Lock()
	defer lastFault.Unlock()
	if count > lastFault.count {
		lastFault.count, lastFault.seen = count, time.Now()
	}
	return time.Since(lastFault.seen) < pagingLasts
}

// Prefetch implements dbfile.Prefetcher. It reads the pages from the file and not through the mapping, which is safe
// because the view keeps them from being reused. Prefetching is only a hint, so read errors are ignored.
func (v *view) Prefetch(bucket proto.Bucket, keys [][]byte, deleting bool) {
	_ = v.read(bucket, func(bucket int) error {
		if b := v.buckets[bucket]; b.Root() != 0 && len(keys) > 0 {
			f := leafFinder{file: v.file, pageSize: int64(v.tx.DB().Info().PageSize)}
			f.descend(leafPlace{id: uint64(b.Root())}, 1, keys)
			if neighbours := f.fetch(f.leaves); deleting {
				f.fetch(neighbours)
			}
		}
		return nil
	})
}

// leafFinder finds the leaves of keys through the branch pages, which are few and usually cached.
type leafFinder struct {
	file     *os.File
	pageSize int64
	// leafDepth is 0 until the first leaf has been seen. All leaves have the same depth.
	leafDepth int
	leaves    []leafPlace
	// branches holds the current page of each depth.
	branches [boltDepthMax][]byte
}

// leafPlace is the ID of a page, and the ID of the neighbour with which bbolt would merge that page, or 0.
type leafPlace struct{ id, neighbour uint64 }

// header reads the header of a page. The result's size is 0 if the read fails or the header is implausible.
func (f *leafFinder) header(id uint64) boltPage {
	p := boltPage{id: id, offset: int64(id) * f.pageSize, head: make([]byte, boltPageHeader)}
	if _, err := f.file.ReadAt(p.head, p.offset); err == nil && binary.LittleEndian.Uint64(p.head) == id {
		p.size = (1 + int64(binary.LittleEndian.Uint32(p.head[12:]))) * f.pageSize
	}
	if p.size > prefetchPageBytesMax {
		p.size = 0
	}
	return p
}

func (f *leafFinder) descend(at leafPlace, depth int, keys [][]byte) {
	var p boltPage
	if depth != f.leafDepth {
		p = f.header(at.id)
		if p.size == 0 || depth > boltDepthMax {
			return
		}
	}
	if depth == f.leafDepth || p.kind() != boltBranchPage {
		f.leafDepth, f.leaves = depth, append(f.leaves, at)
		return
	}
	branch := slices.Grow(f.branches[depth-1][:0], int(p.size))[:p.size]
	f.branches[depth-1] = branch
	children := int(p.count())
	if _, err := f.file.ReadAt(branch, p.offset); err != nil || !holdsBranchElements(branch, children) {
		return
	}
	for len(keys) > 0 {
		// The child is the last one whose first key is not above the key.
		next := max(1, sort.Search(children, func(i int) bool { return bytes.Compare(branchKey(branch, i), keys[0]) > 0 }))
		child, n := leafPlace{id: branchChild(branch, next-1)}, len(keys)
		if next < children {
			limit := branchKey(branch, next)
			n = sort.Search(n, func(i int) bool { return bytes.Compare(keys[i], limit) >= 0 })
			child.neighbour = branchChild(branch, next)
		}
		if next > 1 {
			child.neighbour = branchChild(branch, next-2)
		}
		f.descend(child, depth+1, keys[:n])
		keys = keys[max(n, 1):]
	}
}

// A branch element holds the distance to its key (4 bytes), the key's size (4) and the child (8).
func branchKey(page []byte, i int) []byte {
	element := page[boltPageHeader+i*boltElementSize:]
	return element[binary.LittleEndian.Uint32(element):][:binary.LittleEndian.Uint32(element[4:])]
}

// holdsBranchElements reports whether count is positive, and page is long enough for count branch elements and their
// keys.
func holdsBranchElements(page []byte, count int) bool {
	for i := range count {
		at := int64(boltPageHeader + i*boltElementSize)
		if at+boltElementSize > int64(len(page)) {
			return false
		}
		distance, size := binary.LittleEndian.Uint32(page[at:]), binary.LittleEndian.Uint32(page[at+4:])
		if at+int64(distance)+int64(size) > int64(len(page)) {
			return false
		}
	}
	return count > 0
}

func branchChild(page []byte, i int) uint64 {
	return binary.LittleEndian.Uint64(page[boltPageHeader+i*boltElementSize+8:])
}

// fetch prefetches the first page of each leaf, and then the overflow pages that the leaves' headers announce. It
// returns the neighbours of the leaves that are so small that a deletion will merge them.
func (f *leafFinder) fetch(leaves []leafPlace) (neighbours []leafPlace) {
	for _, leaf := range leaves {
		prefetch(f.file, int64(leaf.id)*f.pageSize, int64(leaf.id+1)*f.pageSize)
	}
	for _, leaf := range leaves {
		p := f.header(leaf.id)
		prefetch(f.file, p.offset+f.pageSize, p.offset+p.size)
		if leaf.neighbour != 0 && p.count() <= mergedLeafRecords {
			neighbours = append(neighbours, leafPlace{id: leaf.neighbour})
		}
	}
	return neighbours
}
