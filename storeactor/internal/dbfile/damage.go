package dbfile

import (
	"io"
	"time"
)

// Checksummed is a File that verifies the checksums of what it reads. Once the file has found corruption, or a read has
// failed, all its reads and writes fail.
type Checksummed interface {
	// Damage returns the corruption or the failed read that has made the file unusable, or nil. The error wraps ErrDamaged
	// or ErrUnreadable, and carries a proto.Finding. Any goroutine may call Damage.
	Damage() error
	// OnDamage sets a callback that gets the error of Damage when the file becomes unusable. The callback runs in the
	// goroutine that has found the fault, and must not block.
	OnDamage(found func(error))
	// Scrub reads the whole database from the disk and checks it, bypassing the page cache if the system allows that. If
	// the disk has lost data that the page cache still holds, Scrub returns ErrOnlyCached with a proto.Finding. Any
	// goroutine may call Scrub.
	//
	// Scrub calls pause between its steps, and holds no view during that call. pause must wait at least for the given
	// duration. If pause returns an error, Scrub ends.
	Scrub(pause func(least time.Duration) error) error
}

// DamageOf returns the result of Checksummed.Damage for a file, or nil if the file is not Checksummed.
func DamageOf(file File) error {
	if f, ok := file.(Checksummed); ok {
		return f.Damage()
	}
	return nil
}

// UnlessDamaged runs one step of an actor, and returns the corruption or failed read that the file has found during the
// step. If the file has failed already, UnlessDamaged returns that error without running the step.
//
// Code that cannot return an error panics when the file fails. If the file has found such a fault, UnlessDamaged
// recovers from the panic, and the caller must not act on the step's half-finished work. Otherwise the panic continues.
func UnlessDamaged(file File, step func()) (damage error) {
	if err := DamageOf(file); err != nil {
		return err
	}
	defer func() {
		damage = DamageOf(file)
		if damage != nil {
			_ = recover()
		}
	}()
	step()
	return nil
}

// CopyChecker is a view that can verify a copy of its database while somebody reads that copy.
type CopyChecker interface {
	// Checked wraps image, which is the result of Copyable.Image or Extendable.ImageWith. The returned reader holds back
	// the end of the image until the whole image has passed all checks, so nobody gets a complete copy that is corrupt.
	// The reader returns zeros for free pages, so that deleted values do not leave the member. The reader may outlive the
	// view.
	Checked(image io.ReaderAt, size int64) io.ReaderAt
}
