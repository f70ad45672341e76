package backend

import "troupe/actors"

// mailboxPolicy bounds the Normal lane by the store's credit, which is what limits it in practice.
//
// The store may rightly exceed that credit: the batch that uses it up can be of any size, since a deletion counts for
// all its keys, and on a full disk the store executes DiskFullBytesExtra more. Such writes must not be refused, nor the
// requests behind them. So the lane counts only bytes that the credit covered. It then fills only if the store ignores
// its credit, which is a broken invariant.
func mailboxPolicy(credit int64) actors.Policy[backendMessage] {
	control := actors.Bound{Messages: backendControlMax, Bytes: backendTurnBytesMax}
	return actors.Lanes(
		actors.Batch[backendMessage](control, control),
		actors.Batch[backendMessage](
			actors.Bound{Messages: backendMessagesMax, Bytes: credit},
			actors.Bound{Messages: backendTurnMessagesMax, Bytes: backendTurnBytesMax}))
}

// Excess returns how many of a write's bytes the credit does not cover. outstanding includes the write. The credit's
// last byte counts as not covered, because a lane that reaches its bound is reported as refusing its senders.
func Excess(bytes int, outstanding, credit int64) int {
	return int(min(max(outstanding-(credit-1), 0), int64(bytes)))
}

// Size is what the write counts for in the backend's mailbox.
func (w *Write) Size() int { return w.Bytes - w.Excess }

// Size implements actors.Sized. Requests take no credit, so only their number is bounded.
func (*HashRequest) Size() int { return 0 }

// Size implements actors.Sized.
func (*SnapshotFile) Size() int { return 0 }

// Size implements actors.Sized.
func (*DefragmentFile) Size() int { return 0 }

// Size implements actors.Sized.
func (*InstallRequest) Size() int { return 0 }

func (compactRequest) Size() int { return 0 }
func (*finishBackend) Size() int { return 0 }
