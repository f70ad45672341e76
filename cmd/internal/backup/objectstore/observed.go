package objectstore

import "context"

// Observed is a Store that reports each answer and each listed item, so that long work can be told from silence.
type Observed struct {
	Store
	// Progress gets the context of the call. Calls may be concurrent.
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
