package walmatch

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"troupe/cmd/internal/findings"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// A finding is a stored record of a fault in a member's files. It applies only to the files that were in the data
// directory when the fault was found, but the file member/findings can outlive those files. For example, troupe 0.5
// repairs a member without updating member/findings, or an operator replaces only member/snap and member/wal. The old
// finding must not make a start refuse the new files.
//
// There is no simple way to tell new files from old ones:
//
//   - A new inode proves nothing, because a copy of corrupt files is still corrupt.
//   - New content proves nothing, because the files stay corrupt when another program writes more to them.
//   - The member ID is not enough. A restore with the old cluster token repeats the ID, and troupe 0.6.0 did not store
//     the ID with a finding.
//
// So a finding applies unless the files show one of the signs in the table replacements.

// clockMargin covers the rounding of a finding's time, which is stored in whole seconds.
const clockMargin = time.Second

// present describes the files that are currently in the data directory. A field whose value cannot be determined is
// zero.
type present struct {
	owner findings.Owner
	// log describes where the WAL comes from. It is valid only if traced is true.
	log    raftactor.LogOrigin
	traced bool
	db     raftactor.DatabaseState
	// verified means that the database's checksums cover all its records.
	verified bool
}

// replacements lists the signs that the current files have replaced the files that a finding, a stored record of a
// fault, is about. Each function shown tests for one sign. Its argument index is the raft index that the faulty files
// had reached, or 0 if that is not known.
var replacements = []struct {
	because string
	shown   func(s findings.Stored, index proto.Index, p *present) bool
}{
	{"the WAL is another member's", func(s findings.Stored, _ proto.Index, p *present) bool {
		return s.Owner.Differs(p.owner)
	}},
	{"the database has just been restored", func(_ findings.Stored, _ proto.Index, p *present) bool {
		return JustRestored(p.db)
	}},
	{"the WAL was begun later", func(s findings.Stored, _ proto.Index, p *present) bool {
		return p.log.BeganAfter(s.At.Add(clockMargin))
	}},
	// No program that runs on the files lowers both the database's index and the WAL's last index. So if both are below
	// index, at which the fault was recorded, these are other files. The comparison adds 1 because the recorded index may
	// be the one that follows the faulty database's own.
	{"the files are an earlier copy", func(_ findings.Stored, index proto.Index, p *present) bool {
		return p.traced && max(p.db.Index, p.log.Last)+1 < index
	}},
	{"a leader's snapshot has replaced the database", func(_ findings.Stored, index proto.Index, p *present) bool {
		return 0 < index && index < p.log.Installed && p.log.Installed <= p.db.Index
	}},
	// Valid checksums show that the database is not the corrupt one, unless troupe 0.5.0 has computed them over the
	// corruption. Later releases do not do that to a database with a recorded fault, and IdentitiesNoted shows that a
	// later release wrote the WAL.
	{"the database is a checked copy from elsewhere", func(s findings.Stored, index proto.Index, p *present) bool {
		return s.Kind == proto.DatabaseDamaged && 0 < index && p.verified && p.log.IdentitiesNoted
	}},
	// Neither bbolt nor troupe 0.5.0 reads past a page with a wrong header. So no program can have computed valid
	// checksums for a database that still has that page.
	{"the page with the wrong header is gone", func(s findings.Stored, _ proto.Index, p *present) bool {
		return p.verified && strings.Contains(s.Reason, "has a wrong header") && !strings.Contains(s.Evidence, "records")
	}},

	// The last two signs are for findings of troupe 0.6.0, which did not store the owner of the files.
	{"the member has joined later", func(s findings.Stored, index proto.Index, p *present) bool {
		return s.Owner.Unknown() && 0 < index && index < p.log.Joined
	}},
	{"a member has been replaced, and the WAL no longer shows which",
		func(s findings.Stored, index proto.Index, p *present) bool {
			return s.Owner.Unknown() && 0 < index && index < p.log.Purged && len(p.db.Membership.Removed) > 0
		}},
}

// Outdated is a stored finding about files that have been replaced.
type Outdated struct {
	findings.Stored
	// Because describes the sign which shows that the files have been replaced.
	Because string
}

// Findings reads the findings, the records of detected faults, that are stored in member/findings. It returns those
// that apply to the current files as own, and those about files that have since been replaced as outdated. If reading
// the WAL or the database ends in an I/O failure, or the database is locked, Findings returns the error, and all stored
// findings as own.
func (d Dir) Findings() (own findings.List, outdated []Outdated, _ error) {
	stored, err := findings.Read(d.Disk, d.Data)
	if err != nil || len(stored) == 0 {
		return nil, nil, err
	}
	// A finding without evidence never makes a start refuse the files. If there are only such findings, reading the whole
	// WAL and database is not worth the time.
	thorough := slices.ContainsFunc(stored, func(s findings.Stored) bool { return s.Evidence != "" })
	p, err := d.describeWAL(thorough)
	if err == nil && thorough {
		err = d.describeDatabase(p)
	}
	if err != nil {
		return stored, nil, err
	}
	for _, s := range stored {
		if because := p.replaces(s); because != "" {
			outdated = append(outdated, Outdated{s, because})
		} else {
			own = append(own, s)
		}
	}
	return own, outdated, nil
}

// Owner returns the member ID and the cluster ID that are recorded in the WAL. Both are 0 if no WAL segment has a
// readable header.
func (d Dir) Owner() (findings.Owner, error) {
	meta, err := raftactor.LookUpLogMeta(d.Disk, d.WALDir())
	return findings.Owner{Member: meta.Member, Cluster: meta.Cluster}, onlyIOFailure(err)
}

func (d Dir) describeWAL(thorough bool) (_ *present, err error) {
	p := &present{db: raftactor.DatabaseState{Membership: &proto.Membership{}}}
	if p.owner, err = d.Owner(); err != nil || !thorough {
		return p, err
	}
	origin, err := raftactor.TraceLogOrigin(d.Disk, d.WALDir(), p.owner.Member)
	if err == nil {
		p.log = origin
		p.traced = true
	}
	return p, onlyIOFailure(err)
}

func (d Dir) describeDatabase(p *present) error {
	db, err := storeactor.InspectDatabase(d.Database(), "")
	if err == nil {
		p.db = raftactor.DatabaseState{Index: db.Index, Term: db.Term, Membership: db.Membership}
		p.verified = db.Verified
	}
	if errors.Is(err, storeactor.ErrFileLocked) { // the lock may be gone when the caller opens the database
		return err
	}
	return onlyIOFailure(err)
}

// onlyIOFailure returns err if it is an I/O failure, and nil if it means that a file is missing or corrupt. A missing
// or corrupt file shows nothing about its origin, and the caller's next check reports the problem.
func onlyIOFailure(err error) error {
	if proto.IsIOFailure(err) {
		return err
	}
	return nil
}

// replaces returns the sign which shows that the current files have replaced the files of the finding s. It returns ""
// if s still applies.
func (p *present) replaces(s findings.Stored) (because string) {
	index := indexOf(s)
	for _, r := range replacements {
		if r.shown(s, index, p) {
			return r.because
		}
	}
	return ""
}

// walEnd extracts the WAL's last index from the Reason of a finding with LostSyncedEvidence. troupe 0.6.0 stored that
// index only in this text.
var walEnd = regexp.MustCompile(`the WAL ends at index (\d+)`)

// indexOf returns the raft index that a member's files had reached when the finding s was made, or 0 if that is not
// known.
func indexOf(s findings.Stored) proto.Index {
	if s.Kind == proto.DatabaseDamaged {
		return storeactor.EvidenceIndex(s.Evidence)
	}
	if s.Kind != proto.WALDamaged {
		return 0
	}
	return indexIn(walEnd, s.Reason)
}
