//go:build long

package storm

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Tally counts what has succeeded, by the name of the mischief.
type Tally struct {
	// storm is over when this is: then every client is cut off, and errors mean nothing.
	storm context.Context
	mu    sync.Mutex
	count map[string]int
	wrong []error
}

// NewTally returns the tally of a storm that ends with the context.
func NewTally(storm context.Context) *Tally { return &Tally{storm: storm, count: map[string]int{}} }

// Results returns the successes by name, and the errors that a storm does not explain.
func (c *Tally) Results() (map[string]int, []error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.count), slices.Clone(c.wrong)
}

// Note counts the outcome of a client of another package.
func (c *Tally) Note(name string, err error) { c.ok(name, err) }

// ok counts a success and reports whether err is nil. An error that a storm explains counts as nothing; any other fails
// the test.
func (c *Tally) ok(name string, err error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		c.count[name]++
		return true
	}
	if c.storm.Err() != nil {
		return false
	}
	if !explained(err) {
		c.wrong = append(c.wrong, fmt.Errorf("%s: %w", name, err))
	}
	return false
}

// explained reports whether an error is a storm's: the client has gone, the revision is compacted, the member has
// enough to do. Anything else would be a fault.
func explained(err error) bool {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return true
	}
	switch s := status.Convert(err); s.Code() {
	case codes.Canceled, codes.DeadlineExceeded, codes.Unavailable, codes.ResourceExhausted:
		return true
	case codes.OutOfRange:
		return strings.Contains(s.Message(), "compacted") || strings.Contains(s.Message(), "future revision")
	case codes.NotFound:
		return strings.Contains(s.Message(), "lease not found")
	case codes.Unknown:
		return strings.Contains(s.Message(), "too many requests")
	}
	return false
}
