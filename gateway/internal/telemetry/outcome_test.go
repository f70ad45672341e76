package telemetry

import (
	"context"
	"errors"
	"testing"

	"troupe/raftactor"
)

func TestAwaitOutcome_TellsADroppedWriteFromAnUnknownOutcome(t *testing.T) {
	gone := errors.New("the client is gone")
	for _, c := range []struct{ handler, want error }{
		{nil, nil},
		{gone, raftactor.ErrNeverProposed},
		{context.Canceled, raftactor.ErrNeverProposed},
		{raftactor.ErrNeverProposed, raftactor.ErrNeverProposed},
		{raftactor.ErrTimeout, raftactor.ErrTimeout},
	} {
		ctx, leave := context.WithCancelCause(t.Context())
		leave(gone)
		if got := CallOf(ctx).AwaitOutcome(func(context.Context) error { return c.handler }); !errors.Is(got, c.want) {
			t.Errorf("%v becomes %v, want %v", c.handler, got, c.want)
		}
	}
}
