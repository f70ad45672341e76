package data

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/internal/walmatch"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// plan is one way to build the salvaged database. It consists of a database to start from, called the base, and the WAL
// entries that are applied to the base.
type plan struct {
	source string
	base   raftactor.DatabaseState
	// writeBase writes the base database to path. It is nil if the plan starts from an empty database.
	writeBase func(path string) error
	// damaged is the corrupt database whose readable records form the base. It is nil for any other base.
	damaged *storeactor.DamagedDatabase
	wal     *raftactor.SalvagedLog
	// revisionMin is a revision that the member is known to have reached.
	revisionMin      proto.Revision
	lost, unverified []string
}

// reach returns the index of the last entry that the plan's result includes.
func (p *plan) reach() proto.Index { return p.base.Index + proto.Index(len(p.wal.Entries)) }

// checkSalvageable returns an error if the files have a problem other than corruption, which a salvage would not fix.
// That is a read that failed while the database was compared with the WAL, data from too old an etcd, or a WAL that
// belongs to another database.
func (m *member) checkSalvageable() error {
	lostData := errors.Is(m.PairErr, raftactor.ErrFileBehindLog) || errors.Is(m.PairErr, raftactor.ErrFileAheadOfLog)
	switch {
	case proto.IsIOFailure(m.PairErr):
		return failedRead(m.PairErr)
	case errors.Is(m.PairErr, raftactor.ErrOldEtcd):
		return m.PairErr
	case m.PairErr != nil && (!lostData || walmatch.JustRestored(m.State())):
		return foreignWAL(m.PairErr)
	}
	return nil
}

func foreignWAL(reason error) error {
	return fmt.Errorf("the WAL and the database do not belong together: %w. Pass the member's own --wal-dir, or an "+
		"empty directory to save the database alone", reason)
}

// openDatabase opens the member's database for reading. If the file is missing, it returns an empty reader.
func (m *member) openDatabase() (content *io.SectionReader, closeFile func(), err error) {
	file, err := m.files.Disk.Open(m.DatabasePath)
	if errors.Is(err, fs.ErrNotExist) {
		return io.NewSectionReader(nil, 0, 0), func() {}, nil
	}
	if err != nil {
		return nil, nil, err
	}
	size, err := file.Size()
	if err != nil {
		return nil, nil, errors.Join(err, file.Close())
	}
	return io.NewSectionReader(file, 0, size), func() { _ = file.Close() }, nil
}

// plans returns the possible ways to build the salvaged database, the best first.
func (m *member) plans(ctx context.Context, database *io.SectionReader) ([]*plan, error) {
	if m.State().Index > 0 {
		p := m.soundBase(ctx, database)
		return []*plan{p}, m.addWAL(p)
	}
	db, err := storeactor.SurveyDamaged(ctx, database, database.Size())
	if err != nil {
		return nil, err
	}
	var plans []*plan
	if db.Index > 0 || db.Versions > 0 {
		p := &plan{
			source: "the readable records of the database", damaged: db,
			base:      raftactor.DatabaseState{Index: db.Index, Term: db.Term, Membership: db.Membership},
			writeBase: func(path string) error { return db.CopyTo(ctx, path) },
		}
		p.lost, p.unverified = db.Losses()
		if err := m.addWAL(p); err != nil {
			return nil, err
		}
		plans = append(plans, p)
	}
	rebuild := &plan{source: "an empty database", revisionMin: db.Revision}
	if err := m.addWAL(rebuild); err != nil {
		return nil, err
	}
	// Rebuilding from the WAL alone is the best plan only if the WAL is complete. The WAL may be an older copy, so its
	// last index is compared with the database's applied index. Comparing revisions would not be enough, because changes
	// to leases and users do not create a revision.
	whole := rebuild.reach() >= rebuild.wal.Last
	if whole && rebuild.reach() < db.Index {
		whole = !db.IndexIntact()
		rebuild.unverified = append(rebuild.unverified, fmt.Sprintf("The WAL ends at index %d, but the damaged database "+
			"claims index %d. If that is true, the writes in between are lost.", rebuild.reach(), db.Index))
	}
	if rebuild.reach() > 0 && (whole || len(plans) == 0) {
		plans = slices.Insert(plans, 0, rebuild)
	}
	return plans, nil
}

func (m *member) soundBase(ctx context.Context, database *io.SectionReader) *plan {
	return &plan{source: "the database", base: m.State(), writeBase: func(path string) error {
		return snapshotfile.Write(ctx, path, func(w io.Writer) error {
			_, err := snapshotfile.Copy(ctx, w, database, database.Size(), nil)
			return err
		}, nil)
	}}
}

// addWAL sets p.wal to the WAL entries that follow the plan's base. It records in p.lost and p.unverified which entries
// are missing or cannot be applied.
func (m *member) addWAL(p *plan) (err error) {
	if p.wal, err = raftactor.SalvageLog(m.files.Disk, m.files.WALDir(), p.base.Index); err != nil {
		return err
	}
	wal := p.wal
	switch {
	case p.writeBase == nil && !wal.FromEmpty,
		len(wal.Entries) > 0 && proto.Term(wal.Entries[0].GetTerm()) < p.base.Term: // a later leader replaced these entries
		wal.Entries = nil
	case p.writeBase != nil && p.base.Index == 0:
		wal.Entries = nil
		p.lost = append(p.lost, "The writes that only the WAL holds: the database has lost its position in it.")
		return nil
	}
	if len(wal.Entries) > 0 && len(p.lost)+len(p.unverified) > 0 {
		p.unverified = append(p.unverified, "The WAL's requests were applied to these records, so some may have had "+
			"another outcome than their clients saw.")
	}
	if wal.Last > p.reach() {
		p.lost = append(p.lost, fmt.Sprintf("WAL entries %d to %d, which hold up to %d of the last writes.", p.reach()+1,
			wal.Last, wal.Last-p.reach()))
	}
	if wal.EndLost && m.WALErr != nil || m.WAL != nil && m.WAL.Last() < p.base.Index {
		p.unverified = append(p.unverified, fmt.Sprintf("The end of the WAL is missing. Nothing shows an entry after "+
			"index %d, but if there was one, it is lost.", max(wal.Last, p.reach())))
	}
	return nil
}
