package objectstore

import "context"

// Observed is a Store that calls Progress after each call and for each listed item. This lets the caller distinguish a
// long job from a stalled one.
type Observed struct {
	Store
	// Progress receives the context of the Store call. It may be called concurrently.
	Progress func(context.Context)
}

// Create implements Store.
func (s Observed) Create(ctx context.Context, name string, data []byte) error {
	defer s.Progress(ctx)
	return s.Store.Create(ctx, name, data)
}

// Read implements Store.
func (s Observed) Read(ctx context.Context, name string, limit int64) ([]byte, error) {
	defer s.Progress(ctx)
	return s.Store.Read(ctx, name, limit)
}

// Delete implements Store.
func (s Observed) Delete(ctx context.Context, name string) error {
	defer s.Progress(ctx)
	return s.Store.Delete(ctx, name)
}

// List implements Store.
func (s Observed) List(ctx context.Context, r Range, visit func(Item)) error {
	defer s.Progress(ctx)
	return s.Store.List(ctx, r, func(item Item) {
		s.Progress(ctx)
		visit(item)
	})
}
