package revocations

import (
	"slices"

	"troupe/proto"
)

const (
	// ListMax is the most revocations that a shared list may have. They take about 9 MB in the database.
	ListMax = 200_000
	// recordBytesMax bounds the serial numbers in one record, and so the size of a raft entry.
	recordBytesMax = 32 << 10
	// mergedMax bounds the records that one change deletes.
	mergedMax = 64
)

// Plan returns the next changes by which the records come to agree with a member's own lists, or none if they agree.
// Call it again when those changes are applied.
//
// Additions come first. So a list is on record before it takes any revocation back, and members that still have an
// earlier list do not add that revocation again.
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

// additions returns the changes that add what l has and the records of its signer lack.
//
// A list without new revocations gets a record too, if it replaces one on record. Say that list 1 revokes app, list 2
// takes that back, and list 3 revokes app again. Without a record of list 3, a member with list 2 would admit app.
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
		if l.Indirect && !r.Indirect { // the record matches fewer certificates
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

// countFitting returns how many of the serial numbers fit into one record. The first one always does.
func countFitting(serials []string) int {
	bytes := 0
	for i, serial := range serials {
		if bytes += len(serial) + 1; bytes > recordBytesMax && i > 0 {
			return i
		}
	}
	return len(serials)
}

// mergeSmallRecords adds a record of l with these serial numbers, and moves earlier records into it while they fit.
// Otherwise each list that a CA ever issues would leave a record.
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

// remaining returns the serial numbers of a record that the member's own lists have not taken back.
func remaining(r *Record, own []*List) []string {
	if !slices.ContainsFunc(own, func(l *List) bool { return l.Signer == r.Signer && l.replaces(r.Version) }) {
		return r.Serials
	}
	return slices.DeleteFunc(slices.Clone(r.Serials), func(serial string) bool {
		return !slices.ContainsFunc(own, func(l *List) bool { return l.Signer == r.Signer && l.Has(serial) })
	})
}
