package revocations

import "math/big"

// Version tells apart the lists of one CA.
type Version struct {
	// Number is nil if the list has none.
	Number *big.Int `json:"number,omitempty"`
	// Date is the list's thisUpdate, in Unix time.
	Date int64 `json:"date"`
	// AddsOnly is set for the CAs of `troupectl init`, which never take a revocation back. A later list of theirs that
	// lacks one comes from an old copy of their directory.
	AddsOnly bool `json:"addsOnly,omitempty"`
	Coverage
}

// Supersedes reports whether a revocation that an earlier list has, and this one lacks, was taken back.
//
// The date counts only where the number cannot: without a number, between two scopes, which a CA may number separately,
// and if mayBeRenumbered is set because the two lists may be from different CAs of the same name.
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

// replaces is Supersedes for two lists with the same signer. It also requires that the date does not go back: a list
// with a lower number and a later date comes from an old copy of the CA's directory, and its revocations are new.
func (v Version) replaces(earlier Version) bool {
	return v.Date >= earlier.Date && v.Supersedes(earlier, false)
}

// follows reports whether v can stand for another list in a record: v replaces every list that the other one replaces.
func (v Version) follows(other Version) bool {
	return v.equals(other.Coverage) && v.Date >= other.Date &&
		(v.Number == nil) == (other.Number == nil) && (v.Number == nil || v.Number.Cmp(other.Number) >= 0)
}
