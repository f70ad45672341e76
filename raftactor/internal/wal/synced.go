package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path"
	"syscall"

	"troupe/proto"
	"troupe/raftactor/disk"
)

// Segments alone cannot tell a write that a crash tore from a synced one that the disk lost: both end in zeros. So
// after each sync the log notes in a small file how far it is durable, and a log that ends before that is damaged.
//
// The note follows the sync that it reports, and is not synced itself. A power cut can therefore leave it behind the
// log, but never ahead. Programs that do not know the file only append, which keeps it true.
//
// The note counts only beside the very files that it was written for, so it holds their identities. Beside other files
// it can be ahead although nothing is lost: cp may take it after the segments of a running member, and `rm DIR/*`
// leaves it for the older segments that are put there next.

// SyncPointFile is the file's name. etcd warns about files in its WAL directory unless they end in .tmp.
const SyncPointFile = ".synced.tmp"

// The file is little-endian numbers of 8 bytes, within one sector. Version 0.5.0 writes and reads only the first part.
const (
	// syncPointBytes is the member, the cluster, the point's three numbers, and a CRC-32C.
	syncPointBytes = 6 * 8
	// syncNoteBytes adds the identities, and a CRC-32C of all before it.
	syncNoteBytes = syncPointBytes + (openSegmentsMin+1)*8
)

// identities are those of a segment and its predecessors, newest first. The older ones recognize a log that has lost
// its newest segments.
type identities [openSegmentsMin]disk.Identity

// next returns the identities of the segment that follows.
func (ids identities) next(id disk.Identity) identities {
	copy(ids[1:], ids[:])
	ids[0] = id
	return ids
}

// identify returns the identities of the last of some open segments.
func identify(segments []segment) (ids identities, _ error) {
	for _, s := range segments[max(0, len(segments)-len(ids)):] {
		id, err := s.file.Identity()
		if err != nil {
			return ids, err
		}
		ids = ids.next(id)
	}
	return ids, nil
}

// identifyTail notes the identity of a new segment. Without it the note does not count, which is no reason to stop.
func (l *Log) identifyTail() {
	id, _ := l.tail().file.Identity()
	l.identities = l.identities.next(id)
}

// syncPoint is the end of the last record that others may rely on: an entry, a term, a vote or a snapshot record. A
// commit index does not count, because raft learns it again.
type syncPoint struct {
	segment uint64
	offset  int64
	// last is the index of the last entry there.
	last       proto.Index
	identities identities
	// unidentified says that the note has only the part that version 0.5.0 writes.
	unidentified bool
}

// syncRecorder keeps the file up to date. Without a file it does nothing.
type syncRecorder struct {
	file disk.File
	meta LogMeta
	// appended is durable after the next sync; recorded is in the file.
	appended, recorded syncPoint
	buf                [syncNoteBytes]byte
}

func (r *syncRecorder) write() error {
	b := r.buf[:0]
	for _, n := range [...]uint64{uint64(r.meta.Member), uint64(r.meta.Cluster), r.appended.segment,
		uint64(r.appended.offset), uint64(r.appended.last)} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	b = appendChecksum(b)
	for _, id := range r.appended.identities {
		b = binary.LittleEndian.AppendUint64(b, uint64(id))
	}
	r.recorded = r.appended
	_, err := r.file.WriteAt(appendChecksum(b), 0)
	return err
}

func appendChecksum(b []byte) []byte {
	return binary.LittleEndian.AppendUint64(b, uint64(crc32.Checksum(b, crcTable)))
}

func endsWithChecksum(b []byte) bool {
	end := len(b) - 8
	return binary.LittleEndian.Uint64(b[end:]) == uint64(crc32.Checksum(b[:end], crcTable))
}

// synced is called when all that was appended is durable.
func (r *syncRecorder) synced() {
	if r.file != nil && r.appended != r.recorded {
		_ = r.write() // the older point stays true
	}
}

func (r *syncRecorder) close() {
	if r.file != nil {
		_ = r.file.Close() // as after a failed write
		r.file = nil
	}
}

// advanceSyncPoint makes the next sync vouch for all that was appended.
func (l *Log) advanceSyncPoint() {
	l.recorder.appended = syncPoint{
		segment: l.tail().number, offset: l.offset + int64(len(l.encoder.buf)), last: l.last, identities: l.identities,
	}
}

// RecordSyncs starts to keep the SyncPointFile. Call it before the first append, and only on a disk that really syncs.
// After an error the log works without the file.
func (l *Log) RecordSyncs() error {
	err := l.startRecorder()
	if err != nil {
		l.recorder.close()
		return errors.Join(err, l.disk.RemoveAll(path.Join(l.dir, SyncPointFile)))
	}
	return nil
}

// startRecorder syncs the file once, so that no power cut brings back the point of an earlier log in this directory.
func (l *Log) startRecorder() (err error) {
	r := &l.recorder
	if r.meta, err = decodeMeta(l.meta); err != nil {
		return err
	}
	if r.file, err = l.disk.Create(path.Join(l.dir, SyncPointFile)); err != nil {
		return err
	}
	l.advanceSyncPoint()
	if err := r.write(); err != nil {
		return err
	}
	return r.file.Sync(disk.Open)
}

// readSyncPoint returns zero values for a file that is missing, damaged or not this user's, which proves nothing.
func readSyncPoint(d disk.Disk, dir string) (meta LogMeta, point syncPoint, _ error) {
	file, err := d.Open(path.Join(dir, SyncPointFile))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR) ||
		errors.Is(err, syscall.EISDIR) {
		return meta, point, nil
	}
	if err != nil {
		return meta, point, err
	}
	defer func() { _ = file.Close() }() // it is only read
	var b [syncNoteBytes]byte
	n, err := file.ReadAt(b[:], 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return meta, point, err
	}
	if n < syncPointBytes || !endsWithChecksum(b[:syncPointBytes]) {
		return meta, point, nil
	}
	field := func(i int) uint64 { return binary.LittleEndian.Uint64(b[8*i:]) }
	meta = LogMeta{Member: proto.MemberID(field(0)), Cluster: proto.ClusterID(field(1))}
	point = syncPoint{segment: field(2), offset: int64(field(3)), last: proto.Index(field(4))}
	point.unidentified = n == syncPointBytes
	if n == len(b) && endsWithChecksum(b[:]) {
		for i := range point.identities {
			point.identities[i] = disk.Identity(field(syncPointBytes/8 + i))
		}
	}
	return meta, point, nil
}

// LastWriter returns whose log was last synced in dir, even if its segments are gone. It is zero if no note says so.
func LastWriter(d disk.Disk, dir string) (LogMeta, error) {
	meta, _, err := readSyncPoint(d, dir)
	return meta, err
}

// beyond reports whether the point lies after an offset in a segment.
func (p syncPoint) beyond(segment uint64, offset int64) bool {
	return p.segment > segment || p.segment == segment && p.offset > offset
}

// writtenFor reports whether the newest segment that both the point and the log know is the same file.
func (p syncPoint) writtenFor(l *Log) bool {
	shared := min(p.segment, l.tail().number)
	noted, found := p.segment-shared, l.tail().number-shared
	return max(noted, found) < openSegmentsMin && p.identities[noted] != 0 && p.identities[noted] == l.identities[found]
}

// checkSyncPoint refuses a log whose valid records end, at that offset of its last segment, before what was synced.
func (l *Log) checkSyncPoint(end int64, r *Recovered) error {
	meta, point, err := readSyncPoint(l.disk, l.dir)
	if err != nil {
		return fmt.Errorf("%w (without that file the member would start, but could not tell lost records from a torn "+
			"write)", err)
	}
	if meta != r.Meta {
		return nil
	}
	r.Noted = true
	if !point.beyond(l.tail().number, end) {
		return nil
	}
	// A note of 0.5.0 cannot tell a copy, so it counts as it did there: unless the log is whole and has seen no election.
	unused := r.HardState.GetTerm() <= 1 && !r.Repaired && r.Last() == proto.Index(r.HardState.GetCommit())
	if counts := point.writtenFor(l) || point.unidentified && !unused; !counts {
		r.OriginalLast = point.last
		return nil
	}
	return &LogDamage{File: path.Join(l.dir, l.tail().name()), Offset: end, LostSynced: true, Reason: fmt.Sprintf(
		"synced records are missing: the WAL ends at index %d, but %s says that it had reached index %d. "+
			"If you have copied older *.wal files here, the disk is not at fault: "+
			"to accept them as they are, put back the database of the same time, and delete %[2]s from this directory",
		r.Last(), SyncPointFile, point.last)}
}
