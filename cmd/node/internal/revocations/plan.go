package revocations

import (
	"slices"

	"troupe/proto"
)

const (
	// ListMax is the highest number of revocations in a list that is shared with the other members. A list of that length
	// takes about 9 MB in the database.
	ListMax = 200_000
	// recordBytesMax limits the total size of the serial numbers in one record, and so the size of a raft entry.
	recordBytesMax = 32 << 10
	// mergedMax limits how many records mergeSmallRecords deletes in one change.
	mergedMax = 64
)

// Plan compares the replicated records with a member's own revocation lists, and returns the next changes that bring
// the records up to date. Each record names one list, and holds some of the serial numbers that the list revokes. Plan
// returns no changes if the records are up to date. Call it again after the changes have been applied.
//
// Plan returns deletions only when nothing is left to add. So a newer list has a record before any revocation that it
// cancels is deleted. Members that still have an older list can then see that their list is outdated, and do not add
// the revocation again.
func Plan(records []*Record, own []*List) []proto.RevocationChange {
	own = slices.DeleteFunc(slices.Clone(own), func(l *List) bool { return isOutdated(l, records) })
	for _, l := range own {
		if changes := additions(signedBy(l.Signer, records), l); len(changes) > 0 {
			return changes
		}
	}
	var changes []proto.RevocationChange
	for _, r := range records {
		if kept := remaining(r, own); len(kept) == 0 && len(r.Serials) > 0 {
			changes = append(changes, proto.RevocationChange{Delete: []string{r.ID}})
		} else if len(kept) < len(r.Serials) {
			changes = append(changes, proto.RevocationChange{Delete: []string{r.ID}, Add: r.encode(kept)})
		}
	}
	return changes
}

func signedBy(signer string, records []*Record) []*Record {
	return slices.DeleteFunc(slices.Clone(records), func(r *Record) bool { return r.Signer != signer })
}

func isOutdated(l *List, records []*Record) bool {
	return slices.ContainsFunc(records, func(r *Record) bool { return r.Signer == l.Signer && r.replaces(l.Version) })
}

// additions returns the changes that add the serial numbers of the list l that are missing from records, the replicated
// batches of revoked serial numbers. Each record names the list that it comes from, and all must have the same signer
// as l.
//
// A list that adds no serial number still gets a record if it replaces a recorded list, unless that same list or a
// later issue already has a record. Suppose that list 1 revokes a certificate, list 2 cancels that revocation, and list
// 3 revokes the certificate again. If only list 1 were recorded, a member that has list 2 would delete the revocation
// and accept the certificate.
func additions(records []*Record, l *List) (changes []proto.RevocationChange) {
	missing := missingFrom(records, l)
	replacesOne := slices.ContainsFunc(records, func(r *Record) bool { return l.replaces(r.Version) })
	onRecord := slices.ContainsFunc(records, func(r *Record) bool { return r.follows(l.Version) })
	if len(missing) == 0 && (onRecord || !replacesOne) {
		return nil
	}
	for n := countFitting(missing); n < len(missing); n = countFitting(missing) {
		changes = append(changes, proto.RevocationChange{Add: l.encode(missing[:n])})
		missing = missing[n:]
	}
	return append(changes, mergeSmallRecords(records, l, missing))
}

func missingFrom(records []*Record, l *List) (missing []string) {
	recorded := make([]bool, len(l.Serials))
	for _, r := range records {
		if l.Indirect && !r.Indirect { // a direct list's record matches fewer certificates than an indirect list
			continue
		}
		for _, serial := range r.Serials {
			if i, found := slices.BinarySearch(l.Serials, serial); found {
				recorded[i] = true
			}
		}
	}
	for i, serial := range l.Serials {
		if !recorded[i] {
			missing = append(missing, serial)
		}
	}
	return missing
}

// countFitting returns how many of the leading serial numbers fit into one record. The first serial number always fits.
func countFitting(serials []string) int {
	bytes := 0
	for i, serial := range serials {
		if bytes += len(serial) + 1; bytes > recordBytesMax && i > 0 {
			return i
		}
	}
	return len(serials)
}

// mergeSmallRecords returns a change that adds a new record, which is a replicated batch of revoked serial numbers, for
// the revocation list l. The record holds serials. The change also merges into it up to mergedMax records of l or of
// its earlier issues, as far as they fit and l still revokes all their serial numbers. Without merging, every list that
// a CA ever issues would leave a record behind.
func mergeSmallRecords(records []*Record, l *List, serials []string) (change proto.RevocationChange) {
	lacks := func(serial string) bool { return !l.Has(serial) }
	for _, r := range records {
		standsFor := l.follows(r.Version) || l.replaces(r.Version) && l.Indirect == r.Indirect
		if len(change.Delete) == mergedMax || !standsFor {
			continue
		}
		merged := slices.Concat(serials, r.Serials)
		if countFitting(merged) == len(merged) && !slices.ContainsFunc(r.Serials, lacks) {
			serials, change.Delete = merged, append(change.Delete, r.ID)
		}
	}
	change.Add = l.encode(slices.Compact(slices.Sorted(slices.Values(serials))))
	return change
}

// remaining returns the serial numbers of the record r whose revocation has not been canceled by a newer list in own.
func remaining(r *Record, own []*List) []string {
	if !slices.ContainsFunc(own, func(l *List) bool { return l.Signer == r.Signer && l.replaces(r.Version) }) {
		return r.Serials
	}
	return slices.DeleteFunc(slices.Clone(r.Serials), func(serial string) bool {
		return !slices.ContainsFunc(own, func(l *List) bool { return l.Signer == r.Signer && l.Has(serial) })
	})
}
