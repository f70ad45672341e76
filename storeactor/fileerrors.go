package storeactor

import "troupe/storeactor/internal/dbfile"

// Errors of the file under the store.
var (
	// ErrFileClosed says that the file was closed, or that its process crashed in the model.
	ErrFileClosed = dbfile.ErrClosed
	// ErrViewCutOff says that a read handle was ended under its holder, because it was too old or the file is being closed
	// or mapped again. The reader takes the newest published state and starts again.
	ErrViewCutOff = dbfile.ErrViewCutOff
	// ErrFileLocked says that another process holds the lock of the file.
	ErrFileLocked = dbfile.ErrLocked
	// ErrFileDamaged says that the file cannot be read as what it should be; the wrapping text says where and why.
	ErrFileDamaged = dbfile.ErrDamaged
	// ErrFileUnreadable says that a read has failed, so the file may be sound or damaged. Like ErrFileDamaged, it comes
	// with a proto.FindingError.
	ErrFileUnreadable = dbfile.ErrUnreadable
	// ErrDiskFull says that there is no space left on the disk of the database file. What was to be written was not.
	ErrDiskFull = dbfile.ErrDiskFull
)
