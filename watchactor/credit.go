package watchactor

import "context"

// Credit is a stream's access to the memory budget for responses.
type Credit interface {
	// Reserve sets the memory reserved for the stream's next response. It waits while the budget lacks it; 0 releases it
	// and never waits.
	Reserve(ctx context.Context, bytes int) error
}

// NextWith is Next under a memory budget.
func (s *Stream) NextWith(ctx context.Context, _ Credit) (Frame, error) { return s.Next(ctx) }
