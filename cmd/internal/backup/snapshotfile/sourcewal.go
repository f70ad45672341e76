package snapshotfile

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"troupe/cmd/internal/walmatch"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
	"troupe/storeactor"
)

// WALEntries chooses which entries of a member's WAL a restore applies to that member's database.
type WALEntries string

// The values of --wal-entries.
const (
	// WALAuto applies the entries that are proven to be committed. If the safe choice is not clear, the restore fails and
	// asks the operator to pass another value.
	WALAuto WALEntries = "auto"
	// WALAll also applies the entries after the commit index.
	WALAll WALEntries = "all"
	// WALCommitted drops the entries after the commit index.
	WALCommitted WALEntries = "committed"
	// WALNone does not read the WAL.
	WALNone WALEntries = "none"
)

const withoutWAL = "--wal-entries=none restores the database alone, and loses the writes that only the WAL holds"

// SourceWAL describes what a restore took from the WAL of the member whose database it restored.
type SourceWAL struct {
	// Dir is empty if no WAL was used.
	Dir string `json:"dir,omitempty"`
	// Applied and Dropped count the WAL's requests that were not yet in the database: those that the restore applied, and
	// those that it discarded.
	Applied int `json:"applied"`
	Dropped int `json:"dropped"`
	// Warning describes which acknowledged writes may be missing.
	Warning string `json:"warning,omitempty"`
}

func (o *RestoreOptions) checkWALOptions() error {
	switch o.WALEntries {
	case "", WALAuto, WALAll, WALCommitted:
		return nil
	case WALNone:
		if o.SourceWALDir != "" {
			return errors.New("--source-wal-dir cannot be used with --wal-entries=none")
		}
		return nil
	}
	return fmt.Errorf("--wal-entries=%q is not auto, all, committed or none", o.WALEntries)
}

func (o *RestoreOptions) choseEntries() bool {
	return o.WALEntries == WALAll || o.WALEntries == WALCommitted
}

func (o *RestoreOptions) requiresWAL() bool { return o.choseEntries() || o.SourceWALDir != "" }

// walBeside returns the directory member/wal that belongs to a database file in member/snap. It returns "" if the file
// is elsewhere, or if that directory holds no WAL.
func walBeside(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil || filepath.Base(filepath.Dir(path)) != "snap" {
		return "", err
	}
	dir := filepath.Join(filepath.Dir(filepath.Dir(path)), "wal")
	if exists, err := raftactor.LogExists(disk.ReadOnly(), dir); !exists {
		return "", err
	}
	return dir, nil
}

// applySourceWAL applies a WAL's entries to database, which is a copy of the member's database file source. The WAL is
// only read. If source is a backup file, it is complete already. applySourceWAL then returns nil, or an error if the
// operator has asked for a WAL to be applied.
func (o *RestoreOptions) applySourceWAL(ctx context.Context, source, database string, info Info, members int) (
	*SourceWAL, error) {
	required := o.requiresWAL()
	if hasChecksum(info.Bytes) {
		if required {
			return nil, errors.New("--source-wal-dir and --wal-entries are for a member's db file, and this is a backup")
		}
		return nil, nil
	}
	if o.WALEntries == WALNone {
		return &SourceWAL{Warning: "the WAL was not read: the writes that only it holds are missing"}, nil
	}
	dir := o.SourceWALDir
	if dir == "" {
		var err error
		if dir, err = walBeside(source); err != nil {
			return nil, fmt.Errorf("look for the member's WAL: %w; %s", err, withoutWAL)
		}
	}
	switch {
	case dir == "" && required:
		return nil, errors.New("there is no WAL beside the file: copy the whole member directory, or pass --source-wal-dir")
	case dir == "":
		return &SourceWAL{Warning: "there is no WAL beside the file. Unless its member stopped cleanly, the last " +
			"acknowledged writes are only in its WAL: restore again with --source-wal-dir to keep them"}, nil
	}
	db, err := storeactor.InspectDatabase(database, "")
	if err != nil {
		return nil, err
	}
	state := raftactor.DatabaseState{Index: db.Index, Term: db.Term, Membership: db.Membership}
	wal, warning, err := o.readSourceWAL(source, dir, state)
	if errors.Is(err, raftactor.ErrFileAheadOfLog) && !required {
		return &SourceWAL{Warning: fmt.Sprintf("the WAL in %s is older than the database and was not used. If the member "+
			"ran with --wal-dir, restore again with --source-wal-dir to keep its last writes", dir)}, nil
	}
	if errors.Is(err, walmatch.ErrGap) || errors.Is(err, walmatch.ErrOwnWALAhead) {
		return nil, fmt.Errorf("the WAL in %s cannot be applied: %w. `troupectl data verify DIR...` with the "+
			"directories of all members says what can be restored, and what that gives up", dir, err)
	}
	if err != nil {
		return nil, fmt.Errorf("the WAL in %s cannot be applied: %w. Pass the member's WAL with --source-wal-dir; %s", dir,
			err, withoutWAL)
	}
	result, err := o.applyEntries(ctx, database, dir, wal, state, members)
	if err == nil && warning != "" {
		result.Warning = strings.TrimSuffix(warning+"; "+result.Warning, "; ")
	}
	return result, err
}

func (o *RestoreOptions) readSourceWAL(source, dir string, db raftactor.DatabaseState) (
	wal *raftactor.Recovered, warning string, err error) {
	wal, err = raftactor.InspectLog(disk.ReadOnly(), dir, db.Index)
	if damage, ok := errors.AsType[*raftactor.LogDamage](err); ok {
		return nil, "", fmt.Errorf("%s is damaged at offset %d (see `troupectl data verify DIR`)", damage.File,
			damage.Offset)
	}
	if err != nil {
		return nil, "", err
	}
	if db.Index < wal.Start.Index {
		received := filepath.Join(filepath.Dir(source), walmatch.ReceivedDatabase(wal))
		if _, err := storeactor.InspectDatabase(received, ""); err == nil {
			return nil, "", fmt.Errorf("the member was installing a newer database; restore %s instead", received)
		}
	}
	if o.SourceWALDir != "" {
		joined, warning, err := joinOtherWAL(source, db, walmatch.Source{Disk: disk.ReadOnly(), Dir: dir, WAL: wal})
		if joined != nil || err != nil {
			return joined, warning, err
		}
	}
	if err := walmatch.Match(wal, db); err != nil {
		return nil, "", err
	}
	if walmatch.Overtaken(wal, db) {
		return nil, "", raftactor.ErrFileAheadOfLog
	}
	return wal, "", nil
}

// applyEntries chooses which of the WAL's entries to apply to the database, and applies them.
//
// The commit index is written to the WAL late, so the last acknowledged writes lie after the recorded commit index. If
// the member was the only voter, it would commit all of those entries, so they can be applied. In a larger cluster, one
// member's WAL does not distinguish them from writes that no quorum accepted, so the operator must choose with
// --wal-entries if the WAL has such writes.
//
// The operator must also choose if the new cluster has several members and the WAL has writes that the database lacks,
// unless --source-wal-dir is set. All new members must start with the same data.
func (o *RestoreOptions) applyEntries(ctx context.Context, database, dir string, wal *raftactor.Recovered,
	db raftactor.DatabaseState, members int) (*SourceWAL, error) {
	sole, err := raftactor.SoleVoter(wal, db)
	if err != nil {
		return nil, fmt.Errorf("%w; %s", err, withoutWAL)
	}
	entries := wal.Entries[db.Index-wal.After:]
	committed := max(proto.Index(wal.HardState.GetCommit()), db.Index) - db.Index
	all, tail := raftactor.CountRequests(entries), raftactor.CountRequests(entries[committed:])
	result := &SourceWAL{Dir: dir, Applied: all}
	switch {
	case o.WALEntries == WALCommitted:
		entries, result.Applied, result.Dropped = entries[:committed], all-tail, tail
	case o.choseEntries():
	case tail > 0 && !sole:
		return nil, fmt.Errorf("the WAL in %s holds %d requests after its commit index, and this member alone cannot "+
			"prove which of them were acknowledged. --wal-entries=all keeps them, including any that timed out; "+
			"--wal-entries=committed loses them", dir, tail)
	case all > 0 && members > 1 && o.SourceWALDir == "":
		// If other new members were restored from the database alone, they would start with different data at the same index.
		return nil, fmt.Errorf("the WAL in %s holds %d requests that the database lacks, and all new members must start "+
			"with the same data. To keep them, give every member a copy of the database and the WAL, and pass "+
			"--wal-entries=all; %s", dir, all, withoutWAL)
	}
	if !sole {
		result.Warning = "the member was not the only voter. If doctor or `data verify` has printed this " +
			"command, it has said what is lost. Otherwise another member may hold later writes"
	}
	if result.Applied == 0 {
		return result, nil
	}
	if err := ApplyWAL(ctx, database, entries); err != nil {
		return nil, fmt.Errorf("apply the WAL in %s: %w", dir, err)
	}
	return result, nil
}
