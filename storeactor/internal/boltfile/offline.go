package boltfile

import (
	"errors"
	"fmt"
	"math"
	"os"
	"runtime/debug"

	"go.etcd.io/bbolt"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// Inspect checks the pages and buckets of the database in f, passes its key bucket to records, calls read with a view
// of it, and closes f. It writes nothing. tornHeader reports that one of the two meta pages is invalid, as after a
// crash during a commit.
func Inspect(f *os.File, records Records, read func(view dbfile.FileView, tornHeader bool) error) (err error) {
	defer f.Close()
	// A bad sector under a mapped page raises SIGBUS.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("%w: %v", dbfile.ErrDamaged, reason)
		}
	}()
	if _, err := checkPages(f, records); err != nil {
		return err
	}
	_, metas := newestBoltMeta(f, math.MaxInt64)
	file, err := openDescriptor(f, bbolt.Options{ReadOnly: true, Timeout: lockWaitDefault})
	if err != nil {
		return describeOpenError(f.Name(), err)
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	if err := file.generation.db.View(checkBuckets); err != nil {
		return err
	}
	view, err := file.View()
	if err != nil {
		return err
	}
	defer view.Release()
	return read(view, metas < 2)
}

// InspectView checks the pages that a view of an open database sees, and passes its key bucket to records.
func InspectView(of dbfile.FileView, records Records) error {
	v, ok := of.(*view)
	if !ok {
		return errors.New("the snapshot is not a bbolt file")
	}
	pages, err := v.Image()
	if err != nil {
		return err
	}
	_, err = checkImage(pages, pages.Size(), records)
	return err
}

func checkBuckets(tx *bbolt.Tx) error {
	for _, name := range dbfile.Buckets {
		if tx.Bucket([]byte(name)) == nil {
			return fmt.Errorf("%w: bucket %s is missing", dbfile.ErrDamaged, name)
		}
	}
	return nil
}

// Rewrite empties some buckets and then stores records, in one commit. The database must have passed Inspect.
func Rewrite(path string, empty []proto.Bucket, puts []proto.BucketWrite) error {
	db, err := openBolt(path, &bbolt.Options{Timeout: lockWaitDefault, NoFreelistSync: true})
	if err != nil {
		return describeOpenError(path, err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		for _, name := range empty {
			if err := tx.DeleteBucket([]byte(name)); err != nil {
				return err
			}
			if _, err := tx.CreateBucket([]byte(name)); err != nil {
				return err
			}
		}
		for _, w := range puts {
			if err := tx.Bucket([]byte(w.Bucket)).Put(w.Key, w.Value); err != nil {
				return err
			}
		}
		return nil
	})
	return errors.Join(err, db.Close())
}
