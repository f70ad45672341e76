package disk

// Disk is the seam to the file system under the log and the snapshot files. OS is the real one; disktest has one
// that loses what was not synced.
//
// The contract is a real disk's, not a friendly one's: nothing is durable before File.Sync (bytes, and the size of the
// file) or SyncDir (names), and what is not durable may survive a crash in any subset, down to single sectors. Paths
// are separated by slashes. Errors for a missing file satisfy errors.Is(err, fs.ErrNotExist).
type Disk interface {
	// Open opens an existing file for reading and writing.
	Open(path string) (File, error)
	// Create makes an empty file, mode 0600, or empties an existing one, and opens it.
	Create(path string) (File, error)
	// Rename moves a file or a directory; an existing file at the new path is replaced, a directory is not.
	Rename(from, to string) error
	// Remove deletes a file or an empty directory.
	Remove(path string) error
	// RemoveAll deletes a file or a directory with all that is in it; nothing there is no error.
	RemoveAll(path string) error
	// List gives the names in a directory, sorted.
	List(dir string) ([]string, error)
	// MakeDir makes the directory and its missing parents, mode 0700; one that exists is no error. The new names are
	// durable when it returns.
	MakeDir(dir string) error
	// SyncDir makes the names in the directory durable.
	SyncDir(dir string, point Point) error
	// Unlink is Remove that may return the file, still open. Nobody else then links to it or has it open, and it holds
	// its space until the caller truncates or closes it. Otherwise the File is nil.
	Unlink(path string) (File, error)
	// FreeBytes returns how much may still be written to the file system of dir, or math.MaxInt64 if that is unknown.
	FreeBytes(dir string) int64
	// Usage describes the file system of dir.
	Usage(dir string) Usage
}

// File is an open file of a Disk. It is not safe for concurrent use.
type File interface {
	// ReadAt reads as io.ReaderAt does: io.EOF when fewer bytes than asked for are left.
	ReadAt(p []byte, offset int64) (int, error)
	// WriteAt writes all of p or gives an error; it extends the file when needed.
	WriteAt(p []byte, offset int64) (int, error)
	// Size is the length of the file in bytes.
	Size() (int64, error)
	// Truncate sets the length. Bytes that come back by a later growth read as zero.
	Truncate(size int64) error
	// Preallocate grows the file to size with zeros and reserves the space, so that a full disk shows here, as an error
	// for which Full holds, and not in the middle of an append. A file that is longer stays as it is. After an error the
	// length may be anything between the old one and size; the bytes are as they were.
	Preallocate(size int64) error
	// Sync makes the bytes and the length durable (fdatasync). After an error the bytes may stay readable, but no
	// later call makes them durable, in any process, unless they are written again.
	Sync(point Point) error
	// Lock takes the exclusive lock of the file, without waiting. It is released by Close. ErrLocked when another open
	// file has it.
	Lock() error
	// Identity returns what tells the file from its copies.
	Identity() (Identity, error)
	// Uncache drops the file's pages from the page cache, so that the next reads come from the disk. It is only a hint,
	// and does nothing for pages that are not written yet.
	Uncache()
	// Renamed tells the file its new path, for its errors.
	Renamed(path string)
	// Close closes the file. It does not sync.
	Close() error
}

// Identity tells a file from its copies, also from one that has taken its path and its inode number. It outlasts
// writes, renames, reboots and block-level snapshots. 0 means that the file system cannot tell.
type Identity uint64

// Usage describes a file system as df and the kubelet see it. The zero value means that it is unknown.
type Usage struct {
	// AvailableBytes leaves out what is reserved for root.
	AvailableBytes, TotalBytes int64
}
