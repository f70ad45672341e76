package boltfile

import (
	"path/filepath"
	"regexp"
)

// A defragmentation renames its copy while bbolt has it open. Errors of that file keep the temporary name, which the
// operator would look for in vain. bbolt passes some of them on as text, so the text is what must be corrected.

// copyName matches the names that copyPattern gives.
var copyName = regexp.MustCompile(`db\.tmp\.\d+`)

// renamedError is an error of a database that may have begun as a copy.
type renamedError struct {
	err  error
	name string
}

func (e renamedError) Error() string { return copyName.ReplaceAllLiteralString(e.err.Error(), e.name) }

func (e renamedError) Unwrap() error { return e.err }

// named gives an error, which must not be nil, the database's present name.
func (f *File) named(err error) error { return renamedError{err: err, name: filepath.Base(f.path)} }
