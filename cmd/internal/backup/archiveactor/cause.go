package archiveactor

import (
	"errors"

	"troupe/cmd/internal/backup/archive"
	"troupe/proto/archivehealth"
)

// causedError is a failure that is not the object store's.
type causedError struct {
	error
	cause archivehealth.Cause
}

func (b causedError) Unwrap() error { return b.error }

// withCause keeps a nil error, and a cause that the error has already.
func withCause(cause archivehealth.Cause, err error) error {
	if _, known := errors.AsType[causedError](err); known || err == nil {
		return err
	}
	return causedError{err, cause}
}

func causeOf(err error) archivehealth.Cause {
	if b, known := errors.AsType[causedError](err); known {
		return b.cause
	}
	if errors.Is(err, archive.ErrNotOwner) {
		return archivehealth.Owner
	}
	if archive.Unusable(err) {
		return archivehealth.Lost
	}
	return archivehealth.Store
}
