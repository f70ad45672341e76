package proto

import (
	"errors"
	"slices"
	"syscall"
)

// FindingKind is the kind of fault that a Finding describes. Its values are stored on disk and used as metric labels.
type FindingKind string

// The kinds of findings.
const (
	// DatabaseDamaged means that the database could be read, but does not contain what was written to it.
	DatabaseDamaged FindingKind = "database-damaged"
	// WALDamaged means that the WAL could be read, but lacks records that the member needs.
	WALDamaged FindingKind = "wal-damaged"
	// FileUnreadable means that reading a file has failed. The file's content may still be intact.
	FileUnreadable FindingKind = "file-unreadable"
	// DiskCopyDamaged means that the disk has lost a part of the database which the page cache still holds.
	DiskCopyDamaged FindingKind = "disk-copy-damaged"
	// SegmentDamaged means that a WAL segment is corrupt, but the member does not need that segment.
	SegmentDamaged FindingKind = "segment-damaged"
	// ChecksumsMissing means that the member found no valid checksums at its start, and has computed new checksums from
	// the database's records.
	ChecksumsMissing FindingKind = "checksums-missing"
	// RolledBack means that this member's WAL lacks entries that the member has acknowledged to a leader earlier.
	RolledBack FindingKind = "rolled-back"
	// BehindBackup means that the continuous backup contains writes that the cluster's only member once had but now lacks.
	BehindBackup FindingKind = "behind-archive"
	// OtherTimeline means that the member's files are intact, but the other members hold the data of a different timeline,
	// which has diverged from this member's data.
	OtherTimeline FindingKind = "other-history"
	// Removed means that a peer has reported that this member was removed from the cluster. Finding.Evidence is that
	// peer's ID.
	Removed FindingKind = "removed"
)

// FindingKinds returns all kinds.
func FindingKinds() []FindingKind {
	return []FindingKind{DatabaseDamaged, WALDamaged, FileUnreadable, DiskCopyDamaged, SegmentDamaged, ChecksumsMissing,
		RolledBack, BehindBackup, OtherTimeline, Removed}
}

// Finding is the record of a fault in a member's data, such as a corrupt file, or of another fact that concerns that
// data, such as the member's removal (see FindingKind). The code that detects a fault reports the Finding to the member
// actor, which stores it, counts it, and decides how the member reacts.
type Finding struct {
	Kind FindingKind `json:"kind"`
	// File is the path of the faulty file. Place is the position in the file, such as "byte 8192", or "" if unknown.
	File  string `json:"file"`
	Place string `json:"place,omitempty"`
	// Reason is the complete message for an operator.
	Reason string `json:"reason"`
	// Evidence lets a later check recognize the same fault, even after another program has written to the file. Its format
	// is private to the package that has created the finding. It has at most EvidenceBytesMax bytes.
	Evidence string `json:"evidence,omitempty"`
}

// EvidenceBytesMax limits the size of Finding.Evidence. Findings must have a bounded size, because their disk space is
// reserved in advance, so that they can be stored on a full disk.
const EvidenceBytesMax = 2 << 10

// FindingError is an error that carries a finding.
type FindingError struct {
	Finding Finding
	// Err has the same message as Finding.Reason. It wraps the sentinel error of the package that has created the finding.
	Err error
}

func (e *FindingError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *FindingError) Unwrap() error { return e.Err }

// FindingOf returns the finding that an error carries.
func FindingOf(err error) (_ Finding, found bool) {
	carrier, found := errors.AsType[*FindingError](err)
	if !found {
		return Finding{}, false
	}
	return carrier.Finding, true
}

// ioFailures are the errors with which a disk, a network file system or the kernel fails a file operation, regardless
// of the file's content. For example, a direct read of a bad sector fails with ENODATA or EILSEQ, and a failed checksum
// of the file system gives EBADMSG. Whether a retry can help also depends on the operation, so the member's startup
// code decides that.
var ioFailures = []error{syscall.EIO, syscall.ENODATA, syscall.EILSEQ, syscall.EBADMSG, syscall.ENXIO, syscall.ENODEV,
	syscall.ESTALE, syscall.ENOLINK, syscall.EMFILE, syscall.ENFILE}

// IsIOFailure reports whether a file operation has failed in a way that leaves it unknown whether the file is intact.
func IsIOFailure(err error) bool {
	if finding, found := FindingOf(err); found {
		return finding.Kind == FileUnreadable
	}
	return slices.ContainsFunc(ioFailures, func(failure error) bool { return errors.Is(err, failure) })
}
