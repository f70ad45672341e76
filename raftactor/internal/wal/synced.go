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

// The segments alone do not show whether a crash tore an unsynced write or the disk lost a synced write, because both
// end in zeros. So after a sync, the log writes a note to SyncPointFile with the position up to which it is durable. It
// does so only after RecordSyncs, and not for a sync that only raises the commit index. A log that ends before that
// position is corrupt.
//
// The note is written after the sync that it reports, and is not synced itself. A power cut can therefore leave the
// note behind the log, but never ahead of it. Programs that do not know the file only append to the log, so the note
// stays true.
//
// The note counts only for the very segment files for which it was written, so it holds their identities
// (disk.Identity). Next to other files, the note can be ahead although nothing was lost. For example, cp may copy the
// note later than the segments of a running member. And `rm DIR/*` does not delete the note, which then lies next to
// the older segments that the operator puts there.

// SyncPointFile is the name of the file that records how far the log has been synced. It ends in .tmp because etcd
// warns about other unknown files in its WAL directory.
const SyncPointFile = ".synced.tmp"

// SyncPointFile consists of 8-byte little-endian numbers, and fits into one sector. troupe 0.5.0 writes and reads
// only the first syncPointBytes.
const (
	// syncPointBytes covers the member ID, the cluster ID, the segment, offset and last index of the syncPoint, and a
	// CRC-32C.
	syncPointBytes = 6 * 8
	// syncNoteBytes is the size of the whole file, which adds the identities and a CRC-32C of all preceding bytes.
	syncNoteBytes = syncPointBytes + (openSegmentsMin+1)*8
)

// identities holds the file identities of a segment and its predecessors, newest first. The older identities make it
// possible to recognize a log that has lost its newest segments.
type identities [openSegmentsMin]disk.Identity

// next returns the identities for a new segment, whose own identity is id.
func (ids identities) next(id disk.Identity) identities {
	copy(ids[1:], ids[:])
	ids[0] = id
	return ids
}

// identify returns the identities of the last segment and its predecessors. The segments must be open.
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

// identifyTail records the file identity of a new segment, which ties the synced position in SyncPointFile to this very
// file and not to a copy. It ignores an error. Without the identity, the next start ignores that position, which is no
// reason to stop the member.
func (l *Log) identifyTail() {
	id, _ := l.tail().file.Identity()
	l.identities = l.identities.next(id)
}

// syncPoint is the position after the last record that other members may rely on: an entry, a term, a vote or a
// snapshot record. A hard state that changes only the commit index does not move it, because raft can learn that
// index again.
type syncPoint struct {
	segment uint64
	offset  int64
	// last is the index of the last entry before the position.
	last       proto.Index
	identities identities
	// unidentified means that SyncPointFile has only the part that troupe 0.5.0 writes, without identities.
	unidentified bool
}

// syncRecorder keeps SyncPointFile up to date. It does nothing while file is nil.
type syncRecorder struct {
	file disk.File
	meta LogMeta
	// appended is the point that will be durable after the next sync. recorded is the point last written to the file.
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

// synced updates SyncPointFile. It must be called only when everything that was appended is durable.
func (r *syncRecorder) synced() {
	if r.file != nil && r.appended != r.recorded {
		_ = r.write() // after a failure, the older point in the file is still true
	}
}

func (r *syncRecorder) close() {
	if r.file != nil {
		_ = r.file.Close() // harmless, like a failed write: the point in the file is still true
		r.file = nil
	}
}

// advanceSyncPoint makes the next sync record the current end of the log, buffer included, in SyncPointFile.
func (l *Log) advanceSyncPoint() {
	l.recorder.appended = syncPoint{
		segment: l.tail().number, offset: l.offset + int64(len(l.encoder.buf)), last: l.last, identities: l.identities,
	}
}

// RecordSyncs makes the log maintain SyncPointFile from now on. Call it before the first append, and only on a disk
// that really syncs. If it returns an error, the log still works, but without the file.
func (l *Log) RecordSyncs() error {
	err := l.startRecorder()
	if err != nil {
		l.recorder.close()
		return errors.Join(err, l.disk.RemoveAll(path.Join(l.dir, SyncPointFile)))
	}
	return nil
}

// startRecorder creates SyncPointFile. It syncs the file this one time, so that a power cut cannot bring back the
// content that an earlier log in this directory wrote.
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

// readSyncPoint reads SyncPointFile. If the file is missing or corrupt, or this user may not open it, it returns zero
// values and no error, because such a file proves nothing.
func readSyncPoint(d disk.Disk, dir string) (meta LogMeta, point syncPoint, _ error) {
	file, err := d.Open(path.Join(dir, SyncPointFile))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR) ||
		errors.Is(err, syscall.EISDIR) {
		return meta, point, nil
	}
	if err != nil {
		return meta, point, err
	}
	defer func() { _ = file.Close() }() // the file is only read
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

// LastWriter returns the member and cluster IDs of the log that was last synced in dir, even if its segments are
// gone. The result is zero if dir has no valid SyncPointFile.
func LastWriter(d disk.Disk, dir string) (LogMeta, error) {
	meta, _, err := readSyncPoint(d, dir)
	return meta, err
}

// beyond reports whether the point lies after an offset in a segment.
func (p syncPoint) beyond(segment uint64, offset int64) bool {
	return p.segment > segment || p.segment == segment && p.offset > offset
}

// writtenFor reports whether the synced position p was recorded for l's segment files, and not for the originals of
// which they are copies. It compares the file identity of the newest segment that both p and l have.
func (p syncPoint) writtenFor(l *Log) bool {
	shared := min(p.segment, l.tail().number)
	noted, found := p.segment-shared, l.tail().number-shared
	return max(noted, found) < openSegmentsMin && p.identities[noted] != 0 && p.identities[noted] == l.identities[found]
}

// checkSyncPoint returns a LogDamage if the log's valid records end before the position that SyncPointFile reports as
// synced. end is the offset in the last segment at which the valid records end. There is no error if the file was
// written by another member or cluster, or for other segment files, such as the originals of copied segments.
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
	// A file from troupe 0.5.0 lacks the identities of the segment files, so copied segments cannot be recognized. As in
	// that version, its synced position is trusted unless the log is untorn, fully committed, and has seen no election.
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
