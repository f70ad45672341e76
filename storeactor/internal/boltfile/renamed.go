package boltfile

import (
	"path/filepath"
	"regexp"
)

// A defragmentation builds a copy under a temporary name such as db.tmp.123, and renames the copy over the database
// while bbolt has it open. Later errors of that open file still contain the temporary name, so an operator would look
// for a file that does not exist. bbolt passes some of these errors on only as text, so the name has to be replaced in
// the error's text.

// copyName matches the temporary file names that are generated from copyPattern.
var copyName = regexp.MustCompile(`db\.tmp\.\d+`)

// renamedError wraps an error of a database that may have been created as a defragmentation's copy. In the error's
// text, it replaces the copy's temporary name by the database's current name.
type renamedError struct {
	err  error
	name string
}

func (e renamedError) Error() string { return copyName.ReplaceAllLiteralString(e.err.Error(), e.name) }

func (e renamedError) Unwrap() error { return e.err }

// named wraps err so that its text contains the database's current file name instead of a temporary name. err must not
// be nil.
func (f *File) named(err error) error { return renamedError{err: err, name: filepath.Base(f.path)} }
