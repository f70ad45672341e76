package dbfile

import (
	"errors"
	"fmt"
	"io/fs"

	"troupe/proto"
)

// Fault adds to an error what its finding needs besides the file.
type Fault struct {
	Err error
	// Place and Evidence are those of proto.Finding.
	Place, Evidence string
}

func (f *Fault) Error() string { return f.Err.Error() }

// Unwrap returns Err.
func (f *Fault) Unwrap() error { return f.Err }

// WithFinding adds a finding to an error that reports a failed read or damage, unless it has one. Other errors pass
// unchanged. If an error reports both, the failed read counts, because the damage may be its consequence.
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
