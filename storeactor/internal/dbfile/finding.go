package dbfile

import (
	"errors"
	"fmt"
	"io/fs"

	"troupe/proto"
)

// Fault wraps an error with the details that WithFinding copies into a proto.Finding, the record of a fault that the
// member stores.
type Fault struct {
	Err error
	// Place and Evidence become the fields of the same names in the proto.Finding.
	Place, Evidence string
}

func (f *Fault) Error() string { return f.Err.Error() }

// Unwrap returns Err.
func (f *Fault) Unwrap() error { return f.Err }

// WithFinding attaches a proto.Finding, the record of a fault that a member stores, to an error that reports a failed
// read or corruption of the file at path. It returns other errors unchanged, and also an error that has a finding
// already. If an error reports both a failed read and corruption, the finding is for the failed read, because the
// apparent corruption may be a consequence of that failure.
func WithFinding(path string, err error) error {
	if _, found := proto.FindingOf(err); found || err == nil {
		return err
	}
	failed, _ := errors.AsType[*fs.PathError](err)
	writing := failed != nil && (failed.Op == "write" || failed.Op == "sync")
	if proto.IsIOFailure(err) && !writing && !errors.Is(err, ErrUnreadable) {
		err = fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	finding := proto.Finding{File: path, Reason: err.Error()}
	switch {
	case errors.Is(err, ErrUnreadable):
		finding.Kind = proto.FileUnreadable
	case errors.Is(err, ErrDamaged):
		finding.Kind = proto.DatabaseDamaged
	default:
		return err
	}
	if fault, found := errors.AsType[*Fault](err); found {
		finding.Place = fault.Place
		finding.Evidence = fault.Evidence
	}
	return &proto.FindingError{Finding: finding, Err: err}
}
