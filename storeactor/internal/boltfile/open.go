package boltfile

import (
	"errors"
	"fmt"
	"os"

	"go.etcd.io/bbolt"

	"troupe/storeactor/internal/dbfile"
)

// Loader collects the key bucket while a database is checked, before it is opened for writing.
type Loader interface {
	Records
	// Accepts is called after the last record, and reports whether the database will be used. If it returns false, Open
	// leaves the file unchanged.
	Accepts(view dbfile.FileView) bool
}

// Open opens and locks the database at path, creating it if necessary. It returns dbfile.ErrLocked if another process
// holds the lock. It returns dbfile.ErrDamaged for an invalid file, and dbfile.ErrUnreadable if a read fails. Open
// checks an existing file before it writes to it, so a file that fails the check stays unchanged.
func Open(path string, options Options) (*File, error) {
	f, err := openChecked(path, options, options.Evidence)
	return f, dbfile.WithFinding(path, err)
}

// ChecksumsMissing reports whether Open found records that no valid checksums covered.
func (f *File) ChecksumsMissing() bool { return f.checksumsMissing }

// TakeLoader returns the Loader that was given the records during Open. It returns nil if there was no Loader, if the
// database may have changed since, and on every call after the first. Only the File's owner may call it.
func (f *File) TakeLoader() Loader {
	loader := f.loaded
	f.loaded = nil
	return loader
}

func openChecked(path string, options Options, evidence string) (*File, error) {
	var loader Loader
	if options.NewLoader != nil {
		loader = options.NewLoader()
	}
	pageSize, err := checkHeader(path)
	if err != nil {
		return nil, err
	}
	checked := emptyManifest()
	if pageSize > 0 {
		if checked, err = prepare(path, options, pageSize, loader, evidence); err != nil {
			return nil, describeOpenError(path, err)
		}
	}
	f, err := openUnchecked(path, options, checked, pageSize)
	if err != nil {
		return nil, err
	}
	f.populateChecked()
	f.checksumsMissing = checked.sums != bucketSums{} && !checked.seal.covers(&checked.sums)
	if f.generation.committed == checked { // otherwise the file is new, or buckets have been created
		f.loaded = loader
	}
	return f, nil
}

// prepare reads all used pages of the file once before bbolt opens it for writing. It detects the corruption that would
// crash bbolt during that open, and passes the records to the loader. If the loader accepts a large file that has no
// freelist, prepare stores one. It returns the manifest (the checksums that later reads must match) of the file's last
// transaction.
//
// prepare opens the file in bbolt's read-only mode, in which bbolt reads only the meta pages. The lock of that open
// keeps other processes from committing meanwhile.
func prepare(path string, options Options, pageSize int64, loader Loader, evidence string) (_ *manifest, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	file, err := openDescriptor(f, bbolt.Options{ReadOnly: true, Timeout: options.lockWait(), PageSize: int(pageSize)})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	w, err := checkFile(f, loader, checkOptions{
		keepChecksums: true, evidence: evidence, mapping: file.generation.mappingToPopulate(options),
	})
	if err != nil {
		return nil, err
	}
	if err := w.rewriteLastCommit(path, options); err != nil {
		return nil, err
	}
	if loader == nil || !w.worthStoringFreelist() {
		return w.manifest(), nil
	}
	view, err := file.openView()
	if err != nil {
		return nil, err
	}
	defer view.Release()
	if uint64(view.tx.ID()) != w.meta.transaction { // a freelist for an older commit would destroy the newest commit
		return nil, fmt.Errorf("%w: two reads of its header disagree", dbfile.ErrUnreadable)
	}
	if !loader.Accepts(view) {
		return w.manifest(), file.Damage()
	}
	err = w.storeFreelist(path, options)
	return w.manifest(), err
}

// openDescriptor opens the database in f, without the checks and the setup that a member's database gets. It takes
// ownership of f.
func openDescriptor(f *os.File, options bbolt.Options) (*File, error) {
	options.OpenFile = func(string, int, os.FileMode) (*os.File, error) { return f, nil }
	db, _, err := openBolt(f.Name(), options)
	if err != nil {
		return nil, err
	}
	return &File{txs: dbfile.NewTracker(), generation: newGeneration(db, f, nil), path: f.Name()}, nil
}
