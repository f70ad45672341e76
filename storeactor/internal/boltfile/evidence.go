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

// A seal alone forgets damage. Another program's commit voids it, and troupe 0.5 then seals whatever it finds. So a
// finding has evidence, which its owner stores outside the database and passes to the next open.

// evidenceRecordsMax keeps the evidence within proto.EvidenceBytesMax.
const evidenceRecordsMax = 64

// evidence describes damage. The zero value describes none. Its JSON form is stored.
type evidence struct {
	// Records are damaged records. They count for as long as the database has one of them.
	Records []fingerprint `json:"records,omitempty"`
	// Unlocated is set if there is damage beyond those records.
	Unlocated *unlocated `json:"unlocated,omitempty"`
}

// unlocated is damage that may be in any record. It counts unless the database is provably free of it.
type unlocated struct {
	// Sound has the digests of what the database should have held.
	Sound []uint32 `json:"sound"`
	// Index is the database's applied index, or 0 if that was not readable.
	Index uint64 `json:"index"`
}

// excludedBy reports whether a walked database is free of the damage: it holds exactly what it should have held, or it
// is an earlier copy with valid checksums. Programs that run on the damaged database never lower its index.
func (u *unlocated) excludedBy(w *walk) bool {
	sums := w.sums()
	return slices.Contains(u.Sound, sums.digest()) || w.verified() && (w.index < u.Index || u.Index == 0)
}

// parseEvidence takes a text that it does not understand for damage that only a new database excludes.
func parseEvidence(text string) (e evidence) {
	if text != "" && json.Unmarshal([]byte(text), &e) != nil {
		return evidence{Unlocated: &unlocated{Index: 1}}
	}
	return e
}

// EvidenceIndex returns the applied index of a database with unlocated damage, or 0 if the evidence names none.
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
	text, _ := json.Marshal(e) // it has only numbers
	return string(text)
}

// with adds what a check has found. sound describes the database as that check expected it.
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

// attachTo returns the error with the evidence, and with its place if it has one.
func (e evidence) attachTo(err error) error {
	fault := &dbfile.Fault{Err: err, Evidence: e.String()}
	if inner, found := errors.AsType[*dbfile.Fault](err); found {
		fault.Place = inner.Place
	}
	return fault
}

// checkKnowing is checkAll for a file, with the evidence of an earlier finding. Damage is returned with its evidence.
func (w *walk) checkKnowing(known evidence) error {
	found := w.watchFor(known.Records)
	err := w.checkAll()
	sealed := w.sealBroken || w.sealedIn(w.meta.transaction)
	sound := unlocated{Sound: []uint32{w.seal().digest()}, Index: w.index}
	if err == nil {
		err = w.checkRefusalNote()
		sealed = true // until a tool wrote to it
		sound.Index++ // the seal may be gone, and then only its index tells a good copy of the same commit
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

// checkEvidence fails if a database that has passed its checks may still have damage that was found earlier.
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

// refusalSuffix names the note in which troupe 0.5 keeps the sums of records that it has refused.
const refusalSuffix = ".refused"

// checkRefusalNote fails if troupe 0.5 has refused the same records.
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
