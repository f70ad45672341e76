package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"path"

	"troupe/proto"
	"troupe/raftactor/disk"
)

// Segments alone cannot tell a write that a crash tore from a synced one that the disk lost: both end in zeros. So
// after each sync the log notes in a small file how far it is durable, and a log that ends before that is damaged.
//
// The note follows the sync that it reports, and is not synced itself. A power cut can therefore leave it behind the
// log, but never ahead. Programs that do not know the file only append, which keeps it true.

// SyncPointFile is the file's name. etcd warns about files in its WAL directory unless they end in .tmp.
const SyncPointFile = ".synced.tmp"

// syncPointBytes is five little-endian numbers and their CRC-32C, each of 8 bytes.
const syncPointBytes = 48

// syncPoint is the end of the last record that others may rely on: an entry, a term, a vote or a snapshot record. A
// commit index does not count, because raft learns it again.
type syncPoint struct {
	segment uint64
	offset  int64
	// last is the index of the last entry there.
	last proto.Index
}

// syncRecorder keeps the file up to date. Without a file it does nothing.
type syncRecorder struct {
	file disk.File
	meta LogMeta
	// appended is durable after the next sync; recorded is in the file.
	appended, recorded syncPoint
	buf                [syncPointBytes]byte
}

func (r *syncRecorder) write() error {
	b := r.buf[:0]
	for _, n := range [...]uint64{uint64(r.meta.Member), uint64(r.meta.Cluster), r.appended.segment,
		uint64(r.appended.offset), uint64(r.appended.last)} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	b = binary.LittleEndian.AppendUint64(b, uint64(crc32.Checksum(b, crcTable)))
	r.recorded = r.appended
	_, err := r.file.WriteAt(b, 0)
	return err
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
	l.recorder.appended = syncPoint{segment: l.tail().number, offset: l.offset + int64(len(l.encoder.buf)), last: l.last}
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

// readSyncPoint returns zero values for a file that is missing or damaged, which proves nothing.
func readSyncPoint(d disk.Disk, dir string) (LogMeta, syncPoint) {
	file, err := d.Open(path.Join(dir, SyncPointFile))
	if err != nil {
		return LogMeta{}, syncPoint{}
	}
	defer func() { _ = file.Close() }() // it is only read
	var b [syncPointBytes]byte
	field := func(i int) uint64 { return binary.LittleEndian.Uint64(b[8*i:]) }
	n, _ := file.ReadAt(b[:], 0)
	if n < len(b) || field(5) != uint64(crc32.Checksum(b[:len(b)-8], crcTable)) {
		return LogMeta{}, syncPoint{}
	}
	return LogMeta{Member: proto.MemberID(field(0)), Cluster: proto.ClusterID(field(1))},
		syncPoint{segment: field(2), offset: int64(field(3)), last: proto.Index(field(4))}
}

// LastWriter returns whose log was last synced in dir, even if its segments are gone. It is zero if that is unknown.
func LastWriter(d disk.Disk, dir string) LogMeta {
	meta, _ := readSyncPoint(d, dir)
	return meta
}

// beyond reports whether the point lies after an offset in a segment.
func (p syncPoint) beyond(segment uint64, offset int64) bool {
	return p.segment > segment || p.segment == segment && p.offset > offset
}

// checkSyncPoint refuses a log whose valid records end, at that offset of tail, before what was synced.
//
// The file may be that of an earlier log in the directory. A restore or a new cluster with the old token repeats the
// IDs, so a whole log that has seen no election is not compared either.
func checkSyncPoint(d disk.Disk, dir string, tail *segment, end int64, r *Recovered) error {
	meta, point := readSyncPoint(d, dir)
	unused := r.HardState.GetTerm() <= 1 && !r.Repaired && r.Last() == proto.Index(r.HardState.GetCommit())
	if meta != r.Meta || unused || !point.beyond(tail.number, end) {
		return nil
	}
	return &LogDamage{File: path.Join(dir, tail.name()), Offset: end, Reason: fmt.Sprintf(
		"synced records are missing: the WAL ends at index %d, but %s says that it had reached index %d. "+
			"If you copied these files from a running member, or put older *.wal files here, the disk is not at fault: "+
			"delete %[2]s from this directory to accept them as they are",
		r.Last(), SyncPointFile, point.last)}
}
