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

// File is an open database. Only its owner may call Begin, Close and CutOff. Any goroutine may call View, Sizes and
// OpenViews.
type File interface {
	// View opens a view (a read transaction) of the last commit. The caller must release the view.
	View() (FileView, error)
	// Begin opens the write transaction. It panics if a write transaction is open already.
	Begin() (FileWrite, error)
	// Sizes returns the sizes after the last commit.
	Sizes() FileSizes
	// OpenViews returns the number of open views.
	OpenViews() int
	// CutOff revokes all open views, and waits until the calls that are in progress on them have returned. Later calls on
	// those views return ErrViewCutOff.
	CutOff()
	// NeedsRemap reports whether a commit of the given size might outgrow the address space that is mapped for the file.
	// Such a commit waits until all views (read transactions) are closed, so it would deadlock unless the caller first
	// calls PrepareRemap.
	NeedsRemap(bytes int64) bool
	// PrepareRemap revokes all views and blocks View until the next write transaction ends. Call it right before Begin.
	PrepareRemap()
	// Copy creates an empty database in the same directory, into which a defragmentation copies the records. At most one
	// copy may exist at a time.
	Copy() (FileCopy, error)
	// Scratch creates an unlinked temporary file on the same disk.
	Scratch() (Scratch, error)
	// Close revokes all views (read transactions), and closes the database as soon as no Disk.Hold keeps it open. No write
	// transaction may be in progress. A call of FileCopy.Become may be in progress only if its caller holds the database
	// open with Disk.Hold.
	Close() error
}

// Installer is a File that can be replaced by a received snapshot.
type Installer interface {
	// Install calls check on the database at path, and renames that database over this File's if check returns nil. Open
	// views keep reading the old database. No write transaction or copy may be in progress.
	Install(path string, check func(received File) error) error
}

// FileView is a reference-counted read transaction, and is safe for concurrent use. All its reads see the same commit.
// Once the view has been released or revoked, reads return ErrViewCutOff.
type FileView interface {
	// Append appends a copy of the key's value to the slice. If the key is missing, the slice is returned unchanged.
	Append(to []byte, bucket proto.Bucket, key []byte) (out []byte, found bool, err error)
	// ValueSize returns the length of the key's value without reading it.
	ValueSize(bucket proto.Bucket, key []byte) (size int, found bool, err error)
	// Scan calls f for each record with from <= key < to, in order, until f returns false. A nil to is no limit.
	// The slices are valid only during the call of f.
	Scan(bucket proto.Bucket, from, to []byte, f func(key, value []byte) bool) error
	// Retain adds a reference. It returns false if the last reference has already been released.
	Retain() bool
	// Release drops a reference. Dropping the last reference closes the view.
	Release()
}

// Prefetcher is a view that can request many pages from the disk at once, instead of loading them with one page fault
// after another.
type Prefetcher interface {
	// Paging reports whether page faults have recently had to wait for the disk. If they have not, Prefetch is not worth
	// its cost.
	Paging() bool
	// Prefetch asks the kernel to read the pages that are needed to read the keys, or to delete them if deleting is true.
	// The keys must be in ascending order.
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
	// Image returns a reader of the bytes of a database file with the view's content. Reads return ErrViewCutOff once the
	// view has ended.
	Image() (*io.SectionReader, error)
}

// Extendable is a view that can be read as a database file which also contains writes that are not yet committed.
type Extendable interface {
	// ImageWith returns what Copyable.Image would return if the writes had been committed. It needs memory for the writes,
	// but no disk space. Writes to the key bucket may only append records after the existing records.
	ImageWith(writes []proto.BucketWrite) (*io.SectionReader, error)
}

// FileWrite is the write transaction. It belongs to one goroutine and ends with Commit or Rollback.
type FileWrite interface {
	// Put stores a value under a non-empty key. Both slices must stay unchanged until the transaction ends.
	Put(bucket proto.Bucket, key, value []byte) error
	// Delete removes a key, if it exists.
	Delete(bucket proto.Bucket, key []byte) error
	// Commit makes the changes durable, atomically. If it returns ErrDiskFull, nothing has changed, and the caller may try
	// again in a new transaction. After any other error, the state on the disk is unknown, and the database must not be
	// written again.
	Commit() (CommitStats, error)
	// Rollback discards the changes.
	Rollback()
}

// FileCopy is a new database that is being built to replace the original. Only one goroutine may use it at a time.
type FileCopy interface {
	// View opens a view of the copy. The view must be released before Become is called.
	View() (FileView, error)
	// Begin opens a write transaction whose commit does not sync.
	Begin() (FileWrite, error)
	// Flush syncs all commits so far. Call it often, because one large sync would delay the syncs of the WAL.
	Flush() error
	// Become syncs the copy, and renames it over the original database. The original must contain the same records as the
	// copy, and must not be written during the call. Open views keep reading the original.
	//
	// If Become fails with renamed false, nothing has changed, and the caller must discard the copy. If it fails with
	// renamed true, the error is fatal, because a crash could leave either of the two files.
	Become() (renamed bool, err error)
	// Discard closes and deletes the copy.
	Discard() error
}

// CopyStep is a point in FileCopy.Become at which tests can inject a fault.
type CopyStep uint8

// The steps of FileCopy.Become, in order. CopyBeforeSync precedes the sync of the copy, and CopyAfterSync follows the
// sync of the copy's directory.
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
	// Flush writes the data so far to the disk. Call it often, because one large sync would delay the syncs of the WAL.
	Flush() error
}

// CommitStats holds the durations of one commit.
type CommitStats struct {
	// Total is the duration of the whole commit.
	Total time.Duration
	// Rebalance, Spill and Write are the durations of those phases of bbolt's commit.
	Rebalance, Spill, Write time.Duration
}

// Commit applies the writes in one transaction, and commits it. begin is the method Begin of a File or a FileCopy.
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
