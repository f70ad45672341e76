package dbfile

import (
	"errors"
	"io"
	"time"

	"troupe/proto"
)

// Errors of a File.
var (
	ErrClosed     = errors.New("storeactor: the database file is closed")
	ErrViewCutOff = errors.New("storeactor: the read handle was cut off")
	ErrLocked     = errors.New("storeactor: the database file is locked by another process")
	ErrDamaged    = errors.New("storeactor: the database file is damaged")
	ErrUnreadable = errors.New("storeactor: the database file cannot be read")
	ErrOnlyCached = errors.New("storeactor: the disk has lost data that the page cache still holds")
	ErrDiskFull   = errors.New("storeactor: no space left on the disk of the database file")
)

// Buckets lists the buckets that every database has, sorted by name. The database hash depends on this order.
var Buckets = []proto.Bucket{
	proto.BucketAlarm, proto.BucketAuth, proto.BucketAuthRoles, proto.BucketAuthUsers, proto.BucketCluster,
	proto.BucketKey, proto.BucketLease, proto.BucketMembers, proto.BucketMembersRemoved, proto.BucketMeta,
}

// File is a database. Only its owner calls Begin, Close and CutOff; any goroutine may call View, Sizes and OpenViews.
type File interface {
	// View opens a view of the last commit. The caller must release it.
	View() (FileView, error)
	// Begin opens the write transaction. It panics if one is open already.
	Begin() (FileWrite, error)
	// Sizes returns the sizes after the last commit.
	Sizes() FileSizes
	// OpenViews returns the number of open views.
	OpenViews() int
	// CutOff revokes all views and waits for their calls in progress. Later calls on them return ErrViewCutOff.
	CutOff()
	// NeedsRemap reports whether a commit of this size might outgrow the reserved address space. Such a commit waits for
	// all views, so it would deadlock without PrepareRemap.
	NeedsRemap(bytes int64) bool
	// PrepareRemap revokes all views and blocks View until the next write transaction ends. Call it right before Begin.
	PrepareRemap()
	// Copy creates an empty database in the same directory, for defragmentation. There is at most one at a time.
	Copy() (FileCopy, error)
	// Scratch creates an unlinked temporary file on the same disk.
	Scratch() (Scratch, error)
	// Close revokes all views and closes the database. No write transaction may be in progress, and a
	// FileCopy.Become only under a hold (Disk.Hold).
	Close() error
}

// Installer is a File that can be replaced by a received snapshot.
type Installer interface {
	// Install renames the database at path over this one, if check accepts it. Open views keep reading the old database.
	// No write transaction or copy may be in progress.
	Install(path string, check func(received File) error) error
}

// FileView is a reference-counted read transaction, safe for concurrent use. It sees one commit until it is released
// or revoked; after that, reads return ErrViewCutOff.
type FileView interface {
	// Append appends a copy of the key's value to the slice. If the key is missing, the slice is returned unchanged.
	Append(to []byte, bucket proto.Bucket, key []byte) (out []byte, found bool, err error)
	// ValueSize returns the length of the key's value without reading it.
	ValueSize(bucket proto.Bucket, key []byte) (size int, found bool, err error)
	// Scan calls f for each record with from <= key < to, in order, until f returns false. A nil to is no limit.
	// The slices are valid only during the call of f.
	Scan(bucket proto.Bucket, from, to []byte, f func(key, value []byte) bool) error
	// Retain adds a reference. It fails if the last one has been released.
	Retain() bool
	// Release drops a reference. The last one closes the view.
	Release()
}

// Prefetcher is a view that can read pages from the disk together, instead of one page fault after the other.
type Prefetcher interface {
	// Paging reports whether page faults have lately waited for the disk. Otherwise Prefetch is not worth its cost.
	Paging() bool
	// Prefetch asks for the pages that reading or deleting the keys will need. They are in ascending order.
	Prefetch(bucket proto.Bucket, keys [][]byte, deleting bool)
}

// Revocable is a view that can be ended while others hold references to it.
type Revocable interface {
	// Revoke ends the view without waiting for calls in progress.
	Revoke()
	// Ended reports whether the view was revoked or fully released.
	Ended() bool
}

// Copyable is a view that can be read as a complete database file.
type Copyable interface {
	// Image returns the bytes of that file. Reads return ErrViewCutOff once the view has ended.
	Image() (*io.SectionReader, error)
}

// Extendable is a view that can be read as a database file which also holds later writes.
type Extendable interface {
	// ImageWith is Copyable.Image as it would be after a commit of the writes. It needs no disk space, and memory for the
	// writes. In the key bucket they may only append.
	ImageWith(writes []proto.BucketWrite) (*io.SectionReader, error)
}

// FileWrite is the write transaction. It belongs to one goroutine and ends with Commit or Rollback.
type FileWrite interface {
	// Put stores a value under a non-empty key. Both slices must stay unchanged until the transaction ends.
	Put(bucket proto.Bucket, key, value []byte) error
	// Delete removes a key, if it exists.
	Delete(bucket proto.Bucket, key []byte) error
	// Commit makes the changes durable atomically. After ErrDiskFull nothing has changed, and a new transaction may try
	// again. After any other error the state on disk is unknown, and the database must not be written again.
	Commit() (CommitStats, error)
	// Rollback discards the changes.
	Rollback()
}

// FileCopy is a database being built to replace another. It belongs to one goroutine at a time.
type FileCopy interface {
	// View opens a view of the copy, which must be released before Become.
	View() (FileView, error)
	// Begin opens a write transaction whose commit does not sync.
	Begin() (FileWrite, error)
	// Flush syncs the commits so far. Frequent calls avoid one large sync, behind which the WAL would wait.
	Flush() error
	// Become syncs the copy and renames it over the original, which must hold the same records and must not be written
	// meanwhile. Open views keep reading the original. An error with renamed false has changed nothing, and the copy must
	// be discarded. An error with renamed true is fatal: a crash might leave either file.
	Become() (renamed bool, err error)
	// Discard closes and deletes the copy.
	Discard() error
}

// CopyStep is a point in FileCopy.Become at which tests can inject a fault.
type CopyStep uint8

// The steps, in order. The first sync is that of the copy, the last that of its directory.
const (
	CopyBeforeSync CopyStep = iota
	CopyBeforeRename
	CopyAfterRename
	CopyAfterSync
)

// Scratch is a temporary file that is written once, sequentially, and read concurrently until it is closed.
type Scratch interface {
	io.Writer
	io.ReaderAt
	io.Closer
	// Flush writes the data so far to disk; see FileCopy.Flush.
	Flush() error
}

// CommitStats holds the durations of one commit.
type CommitStats struct {
	// Total is the whole commit.
	Total time.Duration
	// Rebalance, Spill and Write are bbolt's phases.
	Rebalance, Spill, Write time.Duration
}

// Commit makes the writes in one transaction. begin is the Begin of a File or a FileCopy.
func Commit(begin func() (FileWrite, error), writes ...proto.BucketWrite) error {
	tx, err := begin()
	if err != nil {
		return err
	}
	for _, w := range writes {
		if w.Delete {
			err = tx.Delete(w.Bucket, w.Key)
		} else {
			err = tx.Put(w.Bucket, w.Key, w.Value)
		}
		if err != nil {
			tx.Rollback()
			return err
		}
	}
	_, err = tx.Commit()
	return err
}
