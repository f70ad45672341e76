package firstrestore

import (
	"context"
	"fmt"
	"time"

	"troupe/cmd/internal/backup/objectstore"
)

const (
	// firstAnswerMax is how long an object store that is down delays a start.
	firstAnswerMax = 2 * time.Second
	// silenceMax is how long one that has answered may then be silent. It outlasts the S3 client's second attempt.
	silenceMax = 25 * time.Second
)

// WhileAnswering runs a check of the start for as long as the object store keeps answering. It does not wait for the
// check after that, because a call that is blocked in a file system ignores its context.
func (b *Backup) WhileAnswering(ctx context.Context, check func(context.Context, *Backup) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answered := make(chan struct{}, 1)
	observed := *b
	observed.Store = objectstore.Observed{Store: b.Store, Progress: func(context.Context) {
		select {
		case answered <- struct{}{}:
		default:
		}
	}}
	done := make(chan error, 1)
	go func() { done <- check(ctx, &observed) }()
	limit := firstAnswerMax
	if b.Config.ForceNewCluster { // its check cannot be made up for
		limit = silenceMax
	}
	for {
		select {
		case err := <-done:
			return err
		case <-answered:
			limit = silenceMax
		case <-time.After(limit):
			return fmt.Errorf("no answer from %s within %v", b.Store, limit)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
