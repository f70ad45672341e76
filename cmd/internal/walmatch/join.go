package walmatch

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor"
)

// Reasons why Join refuses a WAL of the right history.
var (
	// ErrGap means that neither the database, its own WAL nor the other WAL holds some entries.
	ErrGap = errors.New("there is a gap")
	// ErrOwnWALAhead means that the database's own WAL may hold acknowledged writes which the other WAL lacks.
	ErrOwnWALAhead = errors.New("the database's own WAL is ahead of it")
)

// Source is a sound WAL and the directory from which it was read.
type Source struct {
	Disk raftactor.Disk
	Dir  string
	WAL  *raftactor.Recovered
}

// Join returns the log that brings one member's database up to the end of another member's WAL. own is the WAL of the
// database's member, or nil if that is lost.
//
// A database holds only committed entries, so any later log of its history continues it. The source may have taken a
// snapshot since then, but its segments usually still hold the entries. If they begin too late, own fills the gap.
//
// Either WAL may end with entries that never committed. If m1 led term 2, was cut off and appended entries 11 to 50,
// while m2 committed 11 to 20 in term 3, then m2's log is ahead, although it is shorter. So m2's WAL continues m1's
// database, and m1's entries 11 to 50 are dropped. The reverse is refused, because it would lose 11 to 20.
func Join(db raftactor.DatabaseState, own *raftactor.Recovered, source Source) (*raftactor.Recovered, error) {
	from := db.Index
	if own != nil {
		from = min(from, own.After) // the more they overlap, the surer it is that they are of one history
	}
	read, err := raftactor.ReachBackInLog(source.Disk, source.Dir, source.WAL, from)
	if err != nil {
		return nil, err
	}
	log := *read
	if own != nil {
		if err := checkAhead(&log, own); err != nil {
			return nil, err
		}
		commit := max(commitOf(&log), min(commitOf(own), log.Last()))
		log.HardState = &raftpb.HardState{Term: new(log.HardState.GetTerm()), Commit: new(uint64(commit))}
	}
	if log.After > db.Index {
		if err := fillGap(&log, own, db); err != nil {
			return nil, err
		}
	}
	if err := checkOrigin(source.Disk, &log, db); err != nil {
		return nil, err
	}
	log.Start = raftactor.SnapshotRecord{Index: log.After, Term: log.AfterTerm}
	if err := Match(&log, db); err != nil {
		return nil, err
	}
	if Overtaken(&log, db) {
		return nil, fmt.Errorf("%w: a later leader has replaced the WAL's entry %d", raftactor.ErrFileAheadOfLog, db.Index)
	}
	return &log, nil
}

// checkAhead requires that log has every entry of own that may be committed.
func checkAhead(log, own *raftactor.Recovered) error {
	if err := SameTimeline(log, own); err != nil {
		return err
	}
	differs := firstDifference(log, own)
	switch {
	case differs > 0 && differs <= commitOf(log): // own's tail was replaced
		return nil
	case differs > 0 && differs <= commitOf(own):
		return fmt.Errorf("%w: it has committed another entry at index %d", ErrOwnWALAhead, differs)
	case EndOf(own).Compare(EndOf(log)) > 0:
		return fmt.Errorf("%w: it ends at %s instead of %s", ErrOwnWALAhead, EndOf(own), EndOf(log))
	}
	return nil
}

// fillGap puts the entries of own in front of a log that begins after the database's index. The last of them must be
// committed, or have the term that the log continues from.
func fillGap(log, own *raftactor.Recovered, db raftactor.DatabaseState) error {
	reach := db.Index
	if own != nil && own.After <= db.Index {
		reach = max(reach, commitOf(own))
		if log.AfterTerm != 0 && own.TermAt(log.After) == log.AfterTerm {
			reach = log.After
		}
	}
	if reach < log.After {
		return fmt.Errorf("%w: it lacks the entries %d to %d", ErrGap, reach+1, log.After)
	}
	log.Entries = slices.Concat(own.Entries[:log.After-own.After], log.Entries)
	log.After, log.AfterTerm = own.After, own.AfterTerm
	return nil
}

// checkOrigin refuses a log whose beginning or whose member shows that the database is another cluster's.
func checkOrigin(d raftactor.Disk, log *raftactor.Recovered, db raftactor.DatabaseState) error {
	if len(db.Membership.Members) == 0 {
		return errors.New("the database has no members")
	}
	if JustRestored(db) && max(log.Installed.Index, log.Purged) < db.Index {
		return fmt.Errorf("%w: the database was restored from a backup, and the WAL is from before that", ErrOtherTimeline)
	}
	knows := func(m *proto.Membership) bool {
		return m.Member(log.Meta.Member) != nil || slices.Contains(m.Removed, log.Meta.Member)
	}
	if !knows(raftactor.LastKnownMembers(d, "", db, log.Entries)) {
		return fmt.Errorf("%w: neither the database nor a later entry knows member %s", ErrOtherTimeline, log.Meta.Member)
	}
	return nil
}
