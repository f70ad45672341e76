package continuous

import (
	"errors"
	"fmt"
)

// These errors describe what is wrong with an object. Each is returned inside an ObjectError.
var (
	ErrMissing     = errors.New("is missing")
	ErrTruncated   = errors.New("is truncated")
	ErrAltered     = errors.New("is altered")
	ErrForeign     = errors.New("does not belong to this chain")
	ErrNewerFormat = errors.New("needs a newer version of troupe")
	ErrNoKey       = errors.New("is encrypted, and no key was given")
	ErrWrongKey    = errors.New("is encrypted to another key")
)

// ObjectError reports that the named object is missing or cannot be used. A failed request to the object store is not
// an ObjectError.
type ObjectError struct {
	Name string
	Err  error
}

func (e *ObjectError) Error() string { return fmt.Sprintf("object %s %v", e.Name, e.Err) }

func (e *ObjectError) Unwrap() error { return e.Err }

// Unusable reports whether err is an ObjectError.
func Unusable(err error) bool {
	_, ok := errors.AsType[*ObjectError](err)
	return ok
}

// Faulty returns an ObjectError of a kind such as ErrAltered.
func Faulty(name string, kind error, detail string) error {
	return &ObjectError{name, fmt.Errorf("%w: %s", kind, detail)}
}
