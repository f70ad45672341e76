// Package objectstore keeps small immutable objects in a directory or an S3 bucket.
package objectstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"strings"
	"time"
)

// Errors of a Store. They are wrapped.
var (
	ErrNotFound = errors.New("the object does not exist")
	ErrExists   = errors.New("the object exists already")
)

// Store holds objects under names such as a/b/c. It is safe for concurrent use. A call ends with its context, unless it
// is blocked in a file system. No error holds a credential.
type Store interface {
	// Create stores a whole object durably, or nothing. It returns ErrExists if the name is taken. Some S3 servers cannot
	// check that, and replace the object.
	Create(ctx context.Context, name string, data []byte) error
	// Read returns the first limit bytes of an object, or all of a shorter one, or ErrNotFound.
	Read(ctx context.Context, name string, limit int64) ([]byte, error)
	// List calls visit for each item of a range, in no particular order. A directory that does not exist is empty.
	List(ctx context.Context, r Range, visit func(Item)) error
	// Delete removes an object, if it exists.
	Delete(ctx context.Context, name string) error
	// String returns the location, for messages.
	String() string
}

// Range selects what lies directly in a directory; "" is the top. After and Before bound the names, unless empty.
type Range struct{ Dir, After, Before string }

// Contains reports whether the name of an item lies strictly between the bounds.
func (r Range) Contains(name string) bool {
	return name > r.After && (r.Before == "" || name < r.Before)
}

// Item is an object or a directory in a listing. A directory may be empty.
type Item struct {
	// Name is the last element of the name.
	Name  string
	Dir   bool
	Bytes int64
}

// checkName refuses names that would leave the top, or that stores would treat differently.
func checkName(name string) error {
	if !fs.ValidPath(name) || name == "." || strings.HasPrefix(name, temporaryPrefix) {
		return fmt.Errorf("%q is not a valid name of an object", name)
	}
	return nil
}

// pause waits for between half of d and d, so that rivals do not retry in step.
func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(d/2 + rand.N(d/2)):
	}
	return ctx.Err()
}
