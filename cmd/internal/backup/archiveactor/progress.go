package archiveactor

import (
	"context"

	"troupe/actors"
	"troupe/cmd/internal/backup/objectstore"
)

// progressStore counts every answer of a store as progress of the calling job, so that a job of many calls is not
// shown as stuck. The S3 store also reports the bytes that move during one call.
type progressStore struct{ objectstore.Store }

func (s progressStore) Create(ctx context.Context, name string, data []byte) error {
	defer actors.Progress(ctx)
	return s.Store.Create(ctx, name, data)
}

func (s progressStore) Read(ctx context.Context, name string, limit int64) ([]byte, error) {
	defer actors.Progress(ctx)
	return s.Store.Read(ctx, name, limit)
}

func (s progressStore) Delete(ctx context.Context, name string) error {
	defer actors.Progress(ctx)
	return s.Store.Delete(ctx, name)
}

func (s progressStore) List(ctx context.Context, r objectstore.Range, visit func(objectstore.Item)) error {
	return s.Store.List(ctx, r, func(item objectstore.Item) {
		actors.Progress(ctx)
		visit(item)
	})
}
