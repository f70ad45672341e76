package hedge

import (
	"context"
	"time"
)

// HeadStart calls attempt, and reports whether it has succeeded within headStart and before ctx has ended. A slower
// attempt continues in the background while the caller tries something else, so attempt must limit its own time.
func HeadStart(ctx context.Context, headStart time.Duration, attempt func() bool) bool {
	result := make(chan bool, 1)
	go func() { result <- attempt() }()
	select {
	case succeeded := <-result:
		return succeeded
	case <-time.After(headStart):
	case <-ctx.Done():
	}
	return false
}
