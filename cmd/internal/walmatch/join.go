package walmatch

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor"
)

// Reasons why Join can refuse a WAL even though it is from the same timeline as the database.
var (
	// ErrGap means that some entries are missing between the database and the other member's WAL, and that the database's
	// own WAL cannot supply them.
	ErrGap = errors.New("there is a gap")
	// ErrOwnWALAhead means that the database's own WAL may hold acknowledged writes that the other member's WAL lacks.
	ErrOwnWALAhead = errors.New("the database's own WAL is ahead of it")
)

// Source is an intact WAL and the directory from which it was read.
type Source struct {
	Disk raftactor.Disk
	Dir  string
	WAL  *raftactor.Recovered
}

// Join returns the log that brings the database of one member up to the end of another member's WAL, which is source.
// own is the WAL of the member that the database comes from, or nil if that WAL is lost.
//
// A database contains only committed entries, so a later part of the same raft log can continue it, whichever member
// has stored that part. The source member may have taken a raft snapshot after the database's index, but its WAL
// segments usually still contain the entries that are needed. If those segments begin too late, Join takes the missing
// entries from own.
//
// Either WAL may end with entries that were never committed. Suppose that m1 led term 2, was cut off, and appended
// entries 11 to 50, while m2 committed other entries 11 to 20 in term 3. Then m2's log is ahead, although it is
// shorter. Join continues m1's database with m2's WAL, and drops m1's entries 11 to 50. If own is m2's WAL, Join
// refuses to continue m2's database with m1's WAL, because that would lose m2's committed entries 11 to 20.
func Join(db raftactor.DatabaseState, own *raftactor.Recovered, source Source) (*raftactor.Recovered, error) {
	from := db.Index
	if own != nil {
		// The more the two WALs overlap, the better checkAhead can verify that they are from the same timeline.
		from = min(from, own.After)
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

// checkAhead returns an error unless log contains every entry of own that may have been committed.
func checkAhead(log, own *raftactor.Recovered) error {
	if err := SameTimeline(log, own); err != nil {
		return err
	}
	differs := firstDifference(log, own)
	switch {
	case differs > 0 && differs <= commitOf(log): // committed entries of log have replaced the end of own
		return nil
	case differs > 0 && differs <= commitOf(own):
		return fmt.Errorf("%w: it has committed another entry at index %d", ErrOwnWALAhead, differs)
	case EndOf(own).Compare(EndOf(log)) > 0:
		return fmt.Errorf("%w: it ends at %s instead of %s", ErrOwnWALAhead, EndOf(own), EndOf(log))
	}
	return nil
}

// fillGap handles another member's log that begins too late to continue the database db. It prepends the missing
// entries from own, the WAL of the member that db comes from. The last prepended entry must either be committed in own,
// or have the term log.AfterTerm. Otherwise fillGap returns ErrGap.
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

// checkOrigin returns an error if log and db come from different clusters. It also rejects a database without members.
// It detects different clusters in two cases: db was restored after log was written, or the member that wrote log
// appears neither in db's membership nor in a later entry.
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
