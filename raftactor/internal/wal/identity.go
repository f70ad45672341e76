package wal

import (
	"hash/crc32"
	"path"
	"slices"

	"troupe/raftactor/disk"
)

// ReadMeta returns the identity in the newest segment whose head is intact, whatever the state of the rest. It returns
// zero if there is none.
func ReadMeta(d disk.Disk, dir string) LogMeta {
	segments, _ := listAllSegments(d, dir) // a directory that cannot be read has no identity
	for _, s := range slices.Backward(segments) {
		if meta, ok := readSegmentMeta(d, path.Join(dir, s.name())); ok {
			return meta
		}
	}
	return LogMeta{}
}

func readSegmentMeta(d disk.Disk, name string) (LogMeta, bool) {
	file, err := d.Open(name)
	if err != nil {
		return LogMeta{}, false
	}
	defer func() { _ = file.Close() }() // it was only read
	scanner, err := newSegmentScanner(file, name, false)
	if err != nil {
		return LogMeta{}, false
	}
	seed, frame, _, err := scanner.next()
	if err != nil || seed.kind != recordCRC {
		return LogMeta{}, false
	}
	scanner.advance(frame)
	record, _, _, err := scanner.next()
	if err != nil || record.kind != recordMetadata || crc32.Update(seed.crc, crcTable, record.data) != record.crc {
		return LogMeta{}, false
	}
	meta, err := decodeMeta(record.data)
	return meta, err == nil
}
