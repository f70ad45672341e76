package wal

import (
	"cmp"
	"errors"
	"hash/crc32"
	"path"
	"slices"

	"troupe/raftactor/disk"
)

// ReadMeta returns the member and cluster IDs from the newest segment whose opening records are intact, even if the
// rest of the log is corrupt. If there is no such segment, it returns the zero LogMeta. It then also returns an error
// if some segment could not be read, because that segment may have the IDs.
func ReadMeta(d disk.Disk, dir string) (LogMeta, error) {
	segments, failure := listAllSegments(d, dir)
	for _, s := range slices.Backward(segments) {
		meta, err := readSegmentMeta(d, path.Join(dir, s.name()))
		if err == nil {
			return meta, nil
		}
		if !errors.Is(err, ErrDamaged) {
			failure = cmp.Or(failure, err)
		}
	}
	return LogMeta{}, failure
}

func readSegmentMeta(d disk.Disk, name string) (LogMeta, error) {
	file, err := d.Open(name)
	if err != nil {
		return LogMeta{}, err
	}
	defer func() { _ = file.Close() }() // the file was only read
	scanner, err := newSegmentScanner(file, name, false)
	if err != nil {
		return LogMeta{}, err
	}
	scanner.size = min(scanner.size, sectorBytes) // a bad sector further on must not hide the head
	seed, frame, _, err := scanner.next()
	if err != nil {
		return LogMeta{}, err
	}
	scanner.advance(frame)
	record, _, _, err := scanner.next()
	if err != nil {
		return LogMeta{}, err
	}
	meta, err := decodeMeta(record.data)
	if err != nil || seed.kind != recordCRC || record.kind != recordMetadata ||
		crc32.Update(seed.crc, crcTable, record.data) != record.crc {
		return LogMeta{}, scanner.damage("the segment's head is damaged")
	}
	return meta, nil
}
