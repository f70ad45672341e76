// Package ownership decides which keys belong to a running client, so that nobody else should revert them to an old
// state.
//
// A key with a lease belongs to a client that does not expect anybody else to write it. Locks are the worst case. If
// the key of a held lock is deleted, the next waiter becomes a second owner. If the key of a released lock is put back,
// nobody gets the lock until the former owner's session ends.
package ownership

import (
	"fmt"
	"strings"
)

// IsLock reports whether a key with this lease belongs to a lock or an election. Such a key ends in a slash and its
// lease's ID in hexadecimal.
func IsLock(key string, lease int64) bool {
	return lease != 0 && strings.HasSuffix(key, fmt.Sprintf("/%x", lease))
}

// Claim is the way in which a running client owns a key.
type Claim int

// Free means that no client owns the key. Leased means that the key has a live lease. Lock means that the key belongs,
// or once belonged, to a lock or an election. A key that existed without a lease in the state to revert to is Free,
// even if it has a lease now.
const (
	Free Claim = iota
	Leased
	Lock
)

// Revert describes a key that is to be put back into an earlier state.
type Revert struct {
	Key string
	// Lease is the key's current lease, or 0.
	Lease int64
	// Existed tells whether the key existed in the earlier state, and OldLease is the lease that it had then.
	Existed  bool
	OldLease int64
}

// Claim returns the claim that the revert would break.
func (r Revert) Claim() Claim {
	switch {
	case r.Existed && r.OldLease == 0: // the key had no lease, so any current lease is part of the mistake to undo
		return Free
	case IsLock(r.Key, r.Lease) || IsLock(r.Key, r.OldLease):
		return Lock
	case r.Lease != 0:
		return Leased
	}
	return Free
}
