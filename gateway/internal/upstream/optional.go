package upstream

import (
	"context"

	"troupe/proto"
	"troupe/watchactor"
)

// GuardedWatch is a Watch whose streams can check permissions. Config.Auth requires one; WatchRoom returns one.
type GuardedWatch interface {
	OpenWith(owner *WatchOwner, access watchactor.Access) (WatchStream, error)
}

// CreditedStream is a WatchStream that reserves memory before it builds a frame.
type CreditedStream interface {
	NextWith(ctx context.Context, credit watchactor.Credit) (WatchFrame, error)
}

// HalfCloser is a WatchStream whose Next returns io.EOF once CloseSend was called and no watch is left.
type HalfCloser interface {
	CloseSend(ctx context.Context) error
}

// Release frees a result that will not be encoded.
func Release(r *proto.Result) {
	if r.Body.Release != nil {
		r.Body.Release()
	}
}
