// Package ownership says which keys belong to a running client, so that nobody else should put an old state back.
//
// A key with a lease belongs to a client that does not expect anybody else to write it. If the key of a held lock is
// deleted, the next waiter becomes a second owner. If that of a released lock returns, nobody gets the lock until the
// former owner's session ends.
package ownership

import (
	"fmt"
	"strings"
)

// IsLock recognizes the key of a lock or an election, which ends in the ID of its lease.
func IsLock(key string, lease int64) bool {
	return lease != 0 && strings.HasSuffix(key, fmt.Sprintf("/%x", lease))
}

// Claim is a running client's hold on a key.
type Claim int

// A key is free, has a live lease, or is or was that of a lock or an election.
const (
	Free Claim = iota
	Leased
	Lock
)

// Revert describes a key that is to return to an earlier state.
type Revert struct {
	Key string
	// Lease is the present lease, or 0.
	Lease int64
	// Existed and OldLease describe the earlier state.
	Existed  bool
	OldLease int64
}

// Claim returns the claim that the revert would break.
func (r Revert) Claim() Claim {
	switch {
	case r.Existed && r.OldLease == 0: // the present lease is then part of the mistake
		return Free
	case IsLock(r.Key, r.Lease) || IsLock(r.Key, r.OldLease):
		return Lock
	case r.Lease != 0:
		return Leased
	}
	return Free
}
