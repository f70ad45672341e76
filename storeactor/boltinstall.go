package storeactor

import (
	"errors"
	"fmt"
	"os"

	"troupe/proto"
)

// install implements installableFile. The snapshot is opened, and thereby locked, before the rename, so that no other
// process ever finds the database unlocked.
func (f *boltFile) install(path string, index proto.Index) error {
	if _, err := os.Stat(path); err != nil { // bbolt would create it
		return err
	}
	if err := checkBoltFile(path); err != nil {
		return err
	}
	received, err := openBoltFile(path, f.options)
	if err != nil {
		return err
	}
	if err := checkConsistentIndex(received, index); err != nil {
		return errors.Join(err, received.Close())
	}
	if _, err := (&boltCopy{boltFile: received, of: f}).Become(); err != nil {
		return errors.Join(err, received.Close())
	}
	return nil
}

func checkConsistentIndex(file File, index proto.Index) error {
	view, err := file.View()
	if err != nil {
		return err
	}
	defer view.Release()
	info, err := readSnapshotInfo(view)
	if err == nil && info.Index != index {
		return fmt.Errorf("the database is at index %d, the snapshot at index %d", info.Index, index)
	}
	return err
}
