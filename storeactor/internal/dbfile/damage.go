package dbfile

import (
	"io"
	"time"
)

// Checksummed is a File that checks what it reads. After damage or a failed read, all its reads and writes fail.
type Checksummed interface {
	// Damage returns the error that has ended its use, or nil. It wraps ErrDamaged or ErrUnreadable, and carries a
	// finding. Any goroutine may call it.
	Damage() error
	// OnDamage sets the function that is told of that damage, in whichever goroutine finds it. It must not wait.
	OnDamage(found func(error))
	// Scrub reads and checks the whole database from the disk, bypassing the page cache where the system allows that.
	// It holds no view while it calls pause, which waits at least that long, and whose error ends it. It returns
	// ErrOnlyCached, with a finding, if the disk has lost data that the cache still holds. Any goroutine may call it.
	Scrub(pause func(least time.Duration) error) error
}

// DamageOf returns the damage that a file has found, or nil.
func DamageOf(file File) error {
	if f, ok := file.(Checksummed); ok {
		return f.Damage()
	}
	return nil
}

// UnlessDamaged runs a step of an actor, and returns the damage that was found before or during it. Code that cannot
// answer with an error panics when the file fails. If damage caused that, the panic ends here, and the caller must not
// act on what the step has left half done.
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

// CopyChecker is a view that can check a copy of itself while that is read.
type CopyChecker interface {
	// Checked wraps the bytes of Copyable.Image or Extendable.ImageWith. The result returns their end only if they have
	// passed all checks, so nobody gets a whole damaged copy. It returns zeros for free pages, so that deleted values do
	// not leave the member. It outlives the view.
	Checked(image io.ReaderAt, size int64) io.ReaderAt
}
