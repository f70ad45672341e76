package backend

import "troupe/actors"

// mailboxPolicy returns the policy of the backend's mailbox. The Normal lane, the queue for writes and requests, is
// bounded by credit, the number of bytes that the store may have sent without their being committed. In practice, that
// credit is what limits the lane.
//
// The store may legitimately exceed its credit in three cases. The batch that uses up the credit can be of any size,
// because a deletion counts for all its keys. Small writes may follow a large deletion that is still being committed
// (see mvcc.Machine.HasCredit). And on a full disk, the store executes DiskFullBytesExtra more. Neither such writes nor
// the requests after them may be rejected. So the lane counts only the bytes that the credit covered (see Excess). A
// write that does not fit into the lane is therefore a broken invariant, and not overload.
func mailboxPolicy(credit int64) actors.Policy[backendMessage] {
	control := actors.Bound{Messages: backendControlMax, Bytes: backendTurnBytesMax}
	return actors.Lanes(
		actors.Batch[backendMessage](control, control),
		actors.Batch[backendMessage](
			actors.Bound{Messages: backendMessagesMax, Bytes: credit},
			actors.Bound{Messages: backendTurnMessagesMax, Bytes: backendTurnBytesMax}))
}

// Excess returns how many of a write's bytes exceed credit, the number of bytes that the store may have sent to the
// backend without their being committed. outstanding is the total of uncommitted bytes, including this write. The
// credit's last byte counts as excess, because a queue of the mailbox that reaches its bound exactly is reported as
// rejecting its senders.
func Excess(bytes int, outstanding, credit int64) int {
	return int(min(max(outstanding-(credit-1), 0), int64(bytes)))
}

// Size implements actors.Sized. It counts only the bytes of the write that the store's credit covers.
func (w *Write) Size() int { return w.Bytes - w.Excess }

// Size implements actors.Sized. Requests do not count against the store's credit, so only their number is bounded.
func (*HashRequest) Size() int { return 0 }

// Size implements actors.Sized.
func (*SnapshotFile) Size() int { return 0 }

// Size implements actors.Sized.
func (*DefragmentFile) Size() int { return 0 }

// Size implements actors.Sized.
func (*InstallRequest) Size() int { return 0 }

func (compactRequest) Size() int { return 0 }
func (*finishBackend) Size() int { return 0 }
