package proto

import (
	"errors"
	"slices"
	"syscall"
)

// FindingKind says what a check has found. The values are stored, and are a label of metrics.
type FindingKind string

// The kinds of findings.
const (
	// DatabaseDamaged means that the database was read, and does not hold what was written to it.
	DatabaseDamaged FindingKind = "database-damaged"
	// WALDamaged means that the WAL was read, and lacks records that the member needs.
	WALDamaged FindingKind = "wal-damaged"
	// FileUnreadable means that a read has failed. That says nothing about the file's content.
	FileUnreadable FindingKind = "file-unreadable"
	// DiskCopyDamaged means that the disk has lost a part of the database which the page cache still holds.
	DiskCopyDamaged FindingKind = "disk-copy-damaged"
	// SegmentDamaged means that a WAL segment is damaged which the member can do without.
	SegmentDamaged FindingKind = "segment-damaged"
	// ChecksumsMissing means that a start has found no valid checksums, and has computed them from the records.
	ChecksumsMissing FindingKind = "checksums-missing"
	// RolledBack means that a leader has seen this member acknowledge entries that its WAL lacks.
	RolledBack FindingKind = "rolled-back"
	// BehindBackup means that the archive holds writes which a sole member has once had, and lacks.
	BehindBackup FindingKind = "behind-archive"
	// OtherTimeline means that the files are sound, but the cluster's other members hold the data of another history.
	OtherTimeline FindingKind = "other-history"
	// Removed means that a peer has answered that this member was removed. The evidence is that peer's ID.
	Removed FindingKind = "removed"
)

// FindingKinds returns all kinds.
func FindingKinds() []FindingKind {
	return []FindingKind{DatabaseDamaged, WALDamaged, FileUnreadable, DiskCopyDamaged, SegmentDamaged, ChecksumsMissing,
		RolledBack, BehindBackup, OtherTimeline, Removed}
}

// Finding is a fault that a check has met in one of a member's files. Whoever finds one reports it to the member
// actor, which stores it, counts it and decides what follows.
type Finding struct {
	Kind FindingKind `json:"kind"`
	// File is the path of the file. Place is where in it, such as "byte 8192", or "" if that is not known.
	File  string `json:"file"`
	Place string `json:"place,omitempty"`
	// Reason is the complete message for an operator.
	Reason string `json:"reason"`
	// Evidence lets a later check recognize the same fault, also after another program has written to the file. Only the
	// package that has made the finding knows its format. It has at most EvidenceBytesMax bytes.
	Evidence string `json:"evidence,omitempty"`
}

// EvidenceBytesMax bounds Finding.Evidence, because the space for findings is reserved before the disk can be full.
const EvidenceBytesMax = 2 << 10

// FindingError is an error that carries a finding.
type FindingError struct {
	Finding Finding
	// Err says the same as Finding.Reason, and wraps the sentinel of the package that has made the finding.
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

// ioFailures are the errors with which a disk, a network file system or the kernel fails to serve a call, whatever the
// file holds. A direct read of a bad sector gets ENODATA or EILSEQ, and a file system's own checksum gives EBADMSG.
// Whether it helps to wait depends on the operation too, which the start of a member judges.
var ioFailures = []error{syscall.EIO, syscall.ENODATA, syscall.EILSEQ, syscall.EBADMSG, syscall.ENXIO, syscall.ENODEV,
	syscall.ESTALE, syscall.ENOLINK, syscall.EMFILE, syscall.ENFILE}

// IsIOFailure reports whether an error of a file operation leaves the condition of the file unknown.
func IsIOFailure(err error) bool {
	if finding, found := FindingOf(err); found {
		return finding.Kind == FileUnreadable
	}
	return slices.ContainsFunc(ioFailures, func(failure error) bool { return errors.Is(err, failure) })
}
