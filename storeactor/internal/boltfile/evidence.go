package boltfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"troupe/storeactor/internal/dbfile"
)

// The seal, the digest of the checksums that each commit stores, is not enough to remember corruption. A commit by
// another program invalidates the seal, and troupe 0.5 then computes a new seal over whatever records it finds. So a
// report of corruption (proto.Finding) carries evidence, which identifies the corrupt records or has the digest that
// the database should have had. The File's owner stores the evidence outside the database, and passes it to the next
// Open.

// evidenceRecordsMax keeps the evidence within proto.EvidenceBytesMax.
const evidenceRecordsMax = 64

// evidence describes corruption that a check has found. The zero value describes none. Its JSON form is stored on
// disk.
type evidence struct {
	// Records identifies corrupt records. The database counts as corrupt for as long as it contains one of them.
	Records []fingerprint `json:"records,omitempty"`
	// Unlocated is set if there is further corruption, whose records are not known.
	Unlocated *unlocated `json:"unlocated,omitempty"`
}

// unlocated describes corruption that may be in any record. The database counts as corrupt unless it is provably free
// of that corruption (see excludedBy).
type unlocated struct {
	// Sound lists the digests that the database's checksums would have had without the corruption.
	Sound []uint32 `json:"sound"`
	// Index is the applied index of the corrupt database, or 0 if that was not readable.
	Index uint64 `json:"index"`
}

// excludedBy reports whether the database that w has checked is free of the corruption that u describes. That is so if
// the database holds exactly the records that it should have held, or if it is an earlier copy with valid checksums. A
// lower applied index proves an earlier copy, because programs that run on the corrupt database never lower its index.
// If the corrupt database's index is unknown (u.Index is 0), valid checksums are enough.
func (u *unlocated) excludedBy(w *walk) bool {
	sums := w.sums()
	return slices.Contains(u.Sound, sums.digest()) || w.verified() && (w.index < u.Index || u.Index == 0)
}

// parseEvidence decodes stored evidence. A text that cannot be decoded counts as unlocated corruption of which only a
// new, empty database is free.
func parseEvidence(text string) (e evidence) {
	if text != "" && json.Unmarshal([]byte(text), &e) != nil {
		return evidence{Unlocated: &unlocated{Index: 1}}
	}
	return e
}

// EvidenceIndex returns the applied index that stored evidence records for corruption whose records are not known. It
// returns 0 if the evidence has no such corruption.
func EvidenceIndex(text string) uint64 {
	var e evidence
	if json.Unmarshal([]byte(text), &e) != nil || e.Unlocated == nil {
		return 0
	}
	return e.Unlocated.Index
}

func (e evidence) String() string {
	if len(e.Records) == 0 && e.Unlocated == nil {
		return ""
	}
	text, _ := json.Marshal(e) // cannot fail, because e holds only numbers
	return string(text)
}

// with returns e extended by the corruption that a check has found. sound describes the database as that check
// expected it to be.
func (e evidence) with(damage error, sound unlocated) evidence {
	located, _ := errors.AsType[*locatedDamage](damage)
	if located == nil {
		located = &locatedDamage{}
	}
	e.Records = slices.Concat(e.Records, located.records)
	slices.Sort(e.Records)
	e.Records = slices.Compact(e.Records)
	switch {
	case len(e.Records) > evidenceRecordsMax:
		e.Records = e.Records[:evidenceRecordsMax]
	case located.complete:
		if e.Unlocated != nil && slices.Contains(e.Unlocated.Sound, sound.Sound[0]) {
			e.Unlocated = nil // this check has compared the same commit, and has located all that differs
		}
		return e
	}
	if e.Unlocated == nil {
		e.Unlocated = &sound
	}
	return e
}

// attachTo wraps err in a dbfile.Fault that carries e. The Fault keeps the Place of a Fault that err already wraps.
func (e evidence) attachTo(err error) error {
	fault := &dbfile.Fault{Err: err, Evidence: e.String()}
	if inner, found := errors.AsType[*dbfile.Fault](err); found {
		fault.Place = inner.Place
	}
	return fault
}

// checkKnowing runs checkAll on a file, and also checks for the earlier corruption that known describes. An error for
// corruption carries the updated evidence.
func (w *walk) checkKnowing(known evidence) error {
	found := w.watchFor(known.Records)
	err := w.checkAll()
	sealed := w.sealBroken || w.sealedIn(w.meta.transaction)
	sound := unlocated{Sound: []uint32{w.seal().digest()}, Index: w.index}
	if err == nil {
		err = w.checkRefusalNote()
		sealed = true // a refused database had a seal, at least until a tool wrote to it
		sound.Index++ // the seal may be gone, so accept a verified copy with this same index
	}
	switch {
	case err == nil:
		err = w.checkEvidence(known, found)
	case errors.Is(err, dbfile.ErrDamaged) && sealed:
		known = known.with(err, sound)
	}
	if !errors.Is(err, dbfile.ErrDamaged) {
		return err
	}
	return known.attachTo(err)
}

// watchFor makes the walk collect the records that have one of the fingerprints.
func (w *walk) watchFor(records []fingerprint) *suspects {
	found := &suspects{}
	if len(records) > 0 {
		w.observe = func(r record) {
			if slices.Contains(records, r.fingerprint()) {
				found.add(r, 0)
			}
		}
	}
	return found
}

// checkEvidence returns an error if a database that has passed its checks may still have the corruption that was
// found earlier.
func (w *walk) checkEvidence(known evidence, found *suspects) error {
	const accept = "To accept the records as they are, delete member/findings"
	if len(found.records) > 0 {
		return &dbfile.Fault{Place: found.place, Err: fmt.Errorf("%w: it still holds the record (%s) that did not match "+
			"its checksum at an earlier check. Use a good copy of the data. %s", dbfile.ErrDamaged, found.place, accept)}
	}
	if known.Unlocated != nil && !known.Unlocated.excludedBy(w) {
		return fmt.Errorf("%w: an earlier check found damage but not its record, and the database has been written "+
			"since, so the damage may still be there. Use a good copy of the data. %s", dbfile.ErrDamaged, accept)
	}
	return nil
}

// refusalSuffix is the suffix of the file in which troupe 0.5 stores the checksums of a database that it has rejected
// as corrupt.
const refusalSuffix = ".refused"

// checkRefusalNote returns an error if troupe 0.5 has rejected a database with exactly these records as corrupt.
func (w *walk) checkRefusalNote() error {
	if w.verified() {
		return nil
	}
	path := w.file.Name() + refusalSuffix
	note, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || string(note) != fmt.Sprintf("%x\n", w.sums()) {
		return err
	}
	err = fmt.Errorf("%w: its records did not match their checksums at an earlier start, and have not changed since. "+
		"To accept them as they are, delete %s and member/findings", dbfile.ErrDamaged, path)
	if w.seal() == 0 {
		return err
	}
	return w.locate(err, w.storedSums(), nil, chooseAll)
}
