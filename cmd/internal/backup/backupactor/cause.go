package backupactor

import (
	"errors"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto/backuphealth"
)

// causedError is a failure that is not the object store's.
type causedError struct {
	error
	cause backuphealth.Cause
}

func (b causedError) Unwrap() error { return b.error }

// withCause keeps a nil error, and a cause that the error has already.
func withCause(cause backuphealth.Cause, err error) error {
	if _, known := errors.AsType[causedError](err); known || err == nil {
		return err
	}
	return causedError{err, cause}
}

func causeOf(err error) backuphealth.Cause {
	if b, known := errors.AsType[causedError](err); known {
		return b.cause
	}
	if errors.Is(err, continuous.ErrNotOwner) {
		return backuphealth.Owner
	}
	if continuous.Unusable(err) {
		return backuphealth.Lost
	}
	return backuphealth.Store
}
