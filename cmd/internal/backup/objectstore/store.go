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

// A Store returns these errors wrapped, so test for them with errors.Is.
var (
	ErrNotFound = errors.New("the object does not exist")
	ErrExists   = errors.New("the object exists already")
)

// Store holds objects under names such as a/b/c. It is safe for concurrent use. A call returns when its context ends,
// unless the call is blocked in a file system. Errors never contain credentials.
type Store interface {
	// Create stores the whole object durably, or stores nothing. It returns ErrExists if the name is taken. Some S3
	// servers cannot check that, and replace the existing object.
	Create(ctx context.Context, name string, data []byte) error
	// Read returns the first limit bytes of an object, or the whole object if it is shorter. It returns ErrNotFound if the
	// object does not exist.
	Read(ctx context.Context, name string, limit int64) ([]byte, error)
	// List calls visit for each item of a range, in no particular order. A directory that does not exist is empty.
	List(ctx context.Context, r Range, visit func(Item)) error
	// Delete removes an object, if it exists.
	Delete(ctx context.Context, name string) error
	// String returns the location, for messages.
	String() string
}

// Range selects the items directly inside the directory Dir; "" is the top directory. After and Before are exclusive
// bounds for the items' names. An empty bound means no limit.
type Range struct{ Dir, After, Before string }

// Contains reports whether the name of an item lies strictly between the bounds.
func (r Range) Contains(name string) bool {
	return name > r.After && (r.Before == "" || name < r.Before)
}

// Item is an object or a directory in a listing. A directory may be empty.
type Item struct {
	// Name is the last element of the item's path.
	Name  string
	Dir   bool
	Bytes int64
}

// checkName rejects names that would escape the top directory, or that a directory and a bucket would treat
// differently.
func checkName(name string) error {
	if !fs.ValidPath(name) || name == "." || strings.HasPrefix(name, temporaryPrefix) {
		return fmt.Errorf("%q is not a valid name of an object", name)
	}
	return nil
}

// pause waits for a random time between d/2 and d, so that competing writers do not retry at the same instant.
func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(d/2 + rand.N(d/2)):
	}
	return ctx.Err()
}
