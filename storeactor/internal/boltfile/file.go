package boltfile

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"troupe/actors"
	"troupe/storeactor/internal/dbfile"
)

const (
	// fileMode lets only the member's user read the data, as etcd does.
	fileMode = os.FileMode(0o600)
	// lockWaitDefault is long enough for a process that is exiting, and short enough not to look like a hang.
	lockWaitDefault = 500 * time.Millisecond
	// addressMin is the least address space reserved: etcd's 10 GiB, far above the default quota of 2 GiB.
	addressMin = int64(10) << 30
	// addressUnlimited is reserved when there is no quota. A defragmentation or an install maps further files, and a
	// Raspberry Pi has only 512 GiB of addresses.
	addressUnlimited = int64(64) << 30
	// addressQuotaMax is the largest quota that address space is reserved for. A process has 128 TiB or less.
	addressQuotaMax = int64(4) << 40
	// commitSlack covers the branch pages that a commit rewrites besides its data.
	commitSlack = int64(16) << 20
	// revisionFillPercent is how full a page of the key bucket gets before it is split.
	revisionFillPercent = 0.9
)

// Options configures Open. The zero value suits a member with the default quota.
type Options struct {
	// QuotaBytes is the configured quota; 0 is the default one, negative is none. The address space reserved for the file
	// follows from it.
	QuotaBytes int64
	// LockWait is how long to wait for another process's lock; 0 is 500 ms.
	LockWait time.Duration
	// NoSync leaves out every fsync. A crash of the machine then loses commits, so it is for replays and tests.
	NoSync bool
	// ArrayFreelist makes bbolt keep its free pages in an array instead of a map.
	ArrayFreelist bool
	// Locked keeps the file's pages in RAM (mlock).
	Locked bool
	// AddressBytes replaces the reserved address space. For tests of a file that outgrows it.
	AddressBytes int64
	// AtCopyStep, if not nil, is called at each step of replacing the database with a copy. An error makes the
	// copy fail there. For tests of crashes and of full disks.
	AtCopyStep func(dbfile.CopyStep) error
	// OpenFile replaces os.OpenFile. For tests of disks that fail.
	OpenFile func(path string, flags int, mode os.FileMode) (*os.File, error)
	// CacheBytes returns how much memory is left for the page cache. A database that fits has all its pages mapped when
	// it is opened. With nil none does.
	CacheBytes func() int64
	// NewLoader is for a caller that needs the whole key bucket. The database, and each snapshot installed later, is
	// passed to a new Loader, which TakeLoader then returns.
	NewLoader func() Loader
	// Evidence is that of an earlier finding, or "". Open fails for as long as that damage may be in the database, also
	// if another program has voided or renewed the checksums since. It does not apply to a snapshot installed later.
	Evidence string
}

// File is an open bbolt database. It implements dbfile.File, dbfile.Installer and dbfile.Disk.
type File struct {
	// replaceSteps is odd from the rename of a copy until that copy is the generation.
	replaceSteps atomic.Uint64

	txs *dbfile.Tracker
	// generation is the database under the path. A defragmentation replaces it, under the lock and while nothing is
	// being written; so View reads it under the lock and the owner without.
	generation *generation
	options    Options
	path       string
	address    int64 // bytes of address space reserved at open; grows only by a commit that maps again
	sizes      atomic.Pointer[dbfile.FileSizes]
	reclaimer  reclaimer
	reserve    reserve
	damage     damageLatch
	holds      int    // under the lock; see Hold
	loaded     Loader // has seen the database as it is now; nil if none has

	checksumsMissing bool
}

var _ dbfile.Disk = (*File)(nil)

// Path returns the path of the database.
func (f *File) Path() string { return f.path }

// describeOpenError is for a file whose header has been checked.
func describeOpenError(path string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, bolterrors.ErrTimeout):
		return fmt.Errorf("%w: %s (is another member running on this data directory?)", dbfile.ErrLocked, path)
	case errors.Is(err, bolterrors.ErrInvalid), errors.Is(err, bolterrors.ErrChecksum),
		errors.Is(err, bolterrors.ErrVersionMismatch):
		// bbolt drops the errors of its own reads of the header.
		return fmt.Errorf("%w: %s: bbolt has not found the header that was just read: %w", dbfile.ErrUnreadable, path, err)
	}
	return fmt.Errorf("open %s: %w", path, err)
}

func (o Options) lockWait() time.Duration { return cmp.Or(max(o.LockWait, 0), lockWaitDefault) }

func (o Options) openFile() func(string, int, os.FileMode) (*os.File, error) {
	if o.OpenFile == nil {
		return os.OpenFile
	}
	return o.OpenFile
}

// openUnchecked opens a database that is new or has been checked, and holds what the manifest says. The page size is
// that of its header, or 0. bbolt would otherwise guess one if its read of the header failed.
func openUnchecked(path string, options Options, checked *manifest, pageSize int64) (*File, error) {
	address := mappedBytes(addressBytes(path, options))
	freelist := bbolt.FreelistMapType
	if options.ArrayFreelist {
		freelist = bbolt.FreelistArrayType
	}
	db, file, err := openBolt(path, bbolt.Options{
		Timeout:         options.lockWait(),
		NoFreelistSync:  true,
		FreelistType:    freelist,
		Mlock:           options.Locked,
		InitialMmapSize: int(address),
		NoSync:          options.NoSync,
		PageSize:        int(pageSize),
		OpenFile:        options.openFile(),
	})
	if err != nil {
		return nil, describeOpenError(path, err)
	}
	f := &File{
		txs: dbfile.NewTracker(), generation: newGeneration(db, file, checked),
		options: options, path: path, address: address,
	}
	if f.Misplaced() { // the lock came free because its holder replaced the file, as a defragmentation does
		return nil, errors.Join(fmt.Errorf("%w, which has just replaced %s", dbfile.ErrLocked, path), db.Close())
	}
	if err := catchFaults(f.createBuckets, f.generation.explainFault); err != nil {
		_ = db.Close()
		return nil, fmt.Errorf("open the buckets of %s: %w", path, withIOError(err))
	}
	return f, nil
}

// openBolt opens a file that is new or has passed checkHeader. A fault then means that a read has failed.
func openBolt(path string, options bbolt.Options) (db *bbolt.DB, file *os.File, err error) {
	open := options.OpenFile
	options.OpenFile = func(path string, flags int, mode os.FileMode) (_ *os.File, err error) {
		file, err = open(path, flags, mode)
		return file, err
	}
	returned := false
	err = catchFaults(func() (err error) {
		db, err = bbolt.Open(path, fileMode, &options)
		returned = true
		return err
	}, func(uintptr) error { return fmt.Errorf("%w: %w", dbfile.ErrUnreadable, errPageFault) })
	if !returned && file != nil {
		// The mapping that bbolt leaves behind would hold the lock against the next attempt.
		_ = syscall.Flock(int(file.Fd()), syscall.LOCK_UN)
		_ = file.Close()
	}
	return db, file, withOperation(path, err)
}

// withOperation names the call that has failed where bbolt returns only an error number.
func withOperation(path string, err error) error {
	switch _, named := errors.AsType[*os.PathError](err); {
	case named:
	case errors.Is(err, syscall.ENOMEM):
		// That is a limit on address space or locked memory. It does not pass, and must not look like a failed read.
		return errors.New("map or lock the file: " + err.Error())
	case errors.Is(err, syscall.ENODEV):
		return &os.PathError{Op: "mmap", Path: path, Err: err}
	}
	return err
}

// addressBytes is how much address space to reserve. Growing beyond it makes a commit wait for all readers, so it is
// generous: address space costs nothing until it is touched.
func addressBytes(path string, options Options) int64 {
	if options.AddressBytes > 0 {
		return options.AddressBytes
	}
	address := addressMin
	if options.QuotaBytes < 0 {
		address = addressUnlimited
	}
	if quota := min(options.QuotaBytes, addressQuotaMax); quota+quota/4 > address {
		address = quota + quota/4
	}
	if info, err := os.Stat(path); err == nil && 2*info.Size() > address {
		address = 2 * info.Size()
	}
	return address
}

// mappedBytes rounds a mapping size up as bbolt does: to a power of two up to 1 GiB, then to whole GiB.
func mappedBytes(size int64) int64 {
	for mapped := int64(32 << 10); mapped <= 1<<30; mapped *= 2 {
		if size <= mapped {
			return mapped
		}
	}
	return (size + 1<<30 - 1) >> 30 << 30
}

// createBuckets creates the missing buckets, if any, and then syncs the directory, since the file may be new.
func (f *File) createBuckets() error {
	missing := false
	err := f.generation.db.View(func(tx *bbolt.Tx) error {
		if uint64(tx.ID()) != f.generation.committed.transaction { // the lock was free for a moment after the check
			return fmt.Errorf("%w, which has just written to it (is another member running on this data directory?)",
				dbfile.ErrLocked)
		}
		for _, name := range dbfile.Buckets {
			missing = missing || tx.Bucket([]byte(name)) == nil
		}
		f.storeSizes(tx.Size())
		return nil
	})
	if err != nil || !missing {
		return err
	}
	err = f.generation.db.Update(func(tx *bbolt.Tx) error {
		f.generation.committed = f.generation.committed.at(uint64(tx.ID()))
		for _, name := range dbfile.Buckets {
			if _, err := tx.CreateBucketIfNotExists([]byte(name)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := syncDirectory(filepath.Dir(f.path)); err != nil {
		return err
	}
	return f.measure()
}

func syncDirectory(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// measure records the sizes of the last commit.
func (f *File) measure() error {
	tx, err := f.generation.begin(false)
	if err != nil {
		return f.noteDamage(err)
	}
	f.storeSizes(tx.Size())
	return tx.Rollback()
}

func (f *File) storeSizes(total int64) {
	db := f.generation.db
	stats, page := db.Stats(), int64(db.Info().PageSize)
	f.sizes.Store(&dbfile.FileSizes{
		Total: total, InUse: total - int64(stats.FreePageN)*page, Pending: int64(stats.PendingPageN) * page,
	})
}

// Sizes implements dbfile.File.
func (f *File) Sizes() dbfile.FileSizes { return *f.sizes.Load() }

// NeedsRemap implements dbfile.File. Every put may copy its path from the root and split pages when half full, so the
// bytes count three times, plus commitSlack.
func (f *File) NeedsRemap(bytes int64) bool {
	return f.Sizes().Total+3*bytes+commitSlack > f.address
}

// Close implements dbfile.File.
func (f *File) Close() error {
	f.txs.Lock()
	actors.Must(!f.txs.Writing, "file %s closed inside a write transaction", f.path)
	if f.txs.Closed {
		f.txs.Unlock()
		return nil
	}
	f.txs.Closed = true
	f.holds++ // a job that ends now must not close the database under open views
	f.txs.Unlock()
	f.CutOff() // which retires every replaced database
	f.reclaimer.stop()
	return f.dropHold()
}
