package archiveactor

import (
	"errors"

	"troupe/cmd/internal/backup/archive"
	"troupe/proto/archivehealth"
)

// blamed is a failure that is not the object store's.
type blamed struct {
	error
	cause archivehealth.Cause
}

func (b blamed) Unwrap() error { return b.error }

// blame keeps a nil error, and a cause that the error has already.
func blame(cause archivehealth.Cause, err error) error {
	if _, known := errors.AsType[blamed](err); known || err == nil {
		return err
	}
	return blamed{err, cause}
}

func causeOf(err error) archivehealth.Cause {
	if b, known := errors.AsType[blamed](err); known {
		return b.cause
	}
	if archive.Unusable(err) {
		return archivehealth.Lost
	}
	return archivehealth.Store
}
