package backupactor

import (
	"errors"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto/backuphealth"
)

// causedError is an error with an explicit cause for the health report. It marks failures that are not ordinary errors
// of the object store.
type causedError struct {
	error
	cause backuphealth.Cause
}

func (b causedError) Unwrap() error { return b.error }

// withCause attaches a cause to err. It returns err unchanged if err is nil or already has a cause.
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
