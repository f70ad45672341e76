package revocations

import "math/big"

// Version identifies one revocation list among those of a CA, and determines which of two lists is newer.
type Version struct {
	// Number is the CRL number, or nil if the list has none.
	Number *big.Int `json:"number,omitempty"`
	// Date is the list's thisUpdate, in Unix time.
	Date int64 `json:"date"`
	// AddsOnly is true for lists from a CA that `troupectl init` has created. Such a CA never cancels a revocation. If a
	// newer list lacks a revocation, it was issued from an old copy of the CA's directory.
	AddsOnly bool `json:"addsOnly,omitempty"`
	Coverage
}

// Supersedes reports whether the list v replaces the list earlier. If so, a revocation that is in earlier but not in v
// has been canceled by the CA. The result is false if v is AddsOnly, or if v does not cover all the revocations that
// earlier covers.
//
// The CRL numbers normally decide which list is newer. The dates are used only in these cases:
//
//   - One of the lists has no number.
//   - The lists have different scopes, which a CA may number separately.
//   - mayBeRenumbered is true, which means that the lists may come from different CAs with the same name.
func (v Version) Supersedes(earlier Version, mayBeRenumbered bool) bool {
	if v.AddsOnly || !v.includes(earlier.Coverage) {
		return false
	}
	if v.Scope != earlier.Scope && v.Date != earlier.Date {
		return v.Date > earlier.Date
	}
	numbered := v.Number != nil && earlier.Number != nil
	if numbered && v.Number.Cmp(earlier.Number) > 0 {
		return true
	}
	return (!numbered || mayBeRenumbered) && v.Date > earlier.Date
}

// replaces is Supersedes for two lists with the same signer, but also requires that v's date is not before earlier's.
// Suppose that earlier has a lower number but a later date. It was then issued from an old copy of the CA's directory,
// and its revocations are new ones that v must not cancel.
func (v Version) replaces(earlier Version) bool {
	return v.Date >= earlier.Date && v.Supersedes(earlier, false)
}

// follows reports whether the revocation list v is the list other, or a later issue of it. That is the case if all of
// these conditions hold:
//
//   - Both lists cover the same part of the CA's revocations, which means that their Coverage is equal.
//   - v's date is not before other's.
//   - Either both lists lack a CRL number, or both have one and v's number is not lower.
//
// v then replaces every list that other replaces. So once raft has replicated a Record that describes v, the cluster
// needs no Record of other to show which lists are outdated.
func (v Version) follows(other Version) bool {
	return v.equals(other.Coverage) && v.Date >= other.Date &&
		(v.Number == nil) == (other.Number == nil) && (v.Number == nil || v.Number.Cmp(other.Number) >= 0)
}
