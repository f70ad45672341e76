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
	// Accepts is called after the last record. It reports whether the database will be used. If not, opening it leaves
	// it unchanged.
	Accepts(view dbfile.FileView) bool
}

// Open opens and locks the database at path, creating it if necessary. It returns dbfile.ErrLocked if another process
// holds the lock, and without writing, dbfile.ErrDamaged for an invalid file and dbfile.ErrUnreadable if a read fails.
func Open(path string, options Options) (*File, error) {
	f, err := openChecked(path, options, options.Evidence)
	return f, dbfile.WithFinding(path, err)
}

// ChecksumsMissing reports whether the open found records that no valid checksums covered.
func (f *File) ChecksumsMissing() bool { return f.checksumsMissing }

// TakeLoader returns, once, the Loader that has seen the database. It returns nil if there is none, or if the database
// may have changed since. Only the owner calls it.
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
	if f.generation.committed == checked { // otherwise it is new, or buckets have been created
		f.loaded = loader
	}
	return f, nil
}

// prepare reads the file once. It finds the damage that would crash bbolt when it opens a database for writing, feeds
// the loader, and stores the freelist. It returns what the file's last transaction holds.
//
// A read-only open looks only at the meta pages, and its lock keeps other processes from committing meanwhile.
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
	if uint64(view.tx.ID()) != w.meta.transaction { // a list for an older commit would destroy the newest
		return nil, fmt.Errorf("%w: two reads of its header disagree", dbfile.ErrUnreadable)
	}
	if !loader.Accepts(view) {
		return w.manifest(), file.Damage()
	}
	err = w.storeFreelist(path, options)
	return w.manifest(), err
}

// openDescriptor opens the database in f, which it owns from then on, without the setup of a member's database.
func openDescriptor(f *os.File, options bbolt.Options) (*File, error) {
	options.OpenFile = func(string, int, os.FileMode) (*os.File, error) { return f, nil }
	db, _, err := openBolt(f.Name(), options)
	if err != nil {
		return nil, err
	}
	return &File{txs: dbfile.NewTracker(), generation: newGeneration(db, f, nil), path: f.Name()}, nil
}
