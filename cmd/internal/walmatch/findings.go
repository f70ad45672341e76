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

// A finding is about the files that were in the data directory when it was made. member/findings can outlive those:
// troupe 0.5 repairs a member without knowing it, and an operator replaces only member/snap and member/wal. Its
// evidence must then not be held against the new files.
//
// Neither the inode nor the content tells the new files from the old. A copy of damaged files is still damaged, and so
// is what another program has written on top of them. Nor does the member ID suffice: a restore with the old token
// repeats it, and 0.6.0 has not stored it. So a finding counts unless the files show one of the origins in the table.

// clockMargin covers the rounding of a finding's time, which is stored in whole seconds.
const clockMargin = time.Second

// present describes the files that are in the directory now. What cannot be determined is zero.
type present struct {
	owner findings.Owner
	// log is valid if traced is set.
	log    raftactor.LogOrigin
	traced bool
	db     raftactor.DatabaseState
	// verified means that the database's checksums cover all its records.
	verified bool
}

// replacements are the ways in which files show that a finding is not about them. index is the raft index that the
// finding's files had reached, or 0 if that is not known.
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
	// No program lowers both indexes. Evidence may name the index after the database's own.
	{"the files are an earlier copy", func(_ findings.Stored, index proto.Index, p *present) bool {
		return p.traced && max(p.db.Index, p.log.Last)+1 < index
	}},
	{"a leader's snapshot has replaced the database", func(_ findings.Stored, index proto.Index, p *present) bool {
		return 0 < index && index < p.log.Installed && p.log.Installed <= p.db.Index
	}},
	// Only 0.5.0 would have computed checksums over the damage. Later releases honour the finding.
	{"the database is a checked copy from elsewhere", func(s findings.Stored, index proto.Index, p *present) bool {
		return s.Kind == proto.DatabaseDamaged && 0 < index && p.verified && p.log.IdentitiesNoted
	}},
	// Neither bbolt nor 0.5.0 reads past such a page, so no program can have computed checksums over it.
	{"the page with the wrong header is gone", func(s findings.Stored, _ proto.Index, p *present) bool {
		return p.verified && strings.Contains(s.Reason, "has a wrong header") && !strings.Contains(s.Evidence, "records")
	}},

	// The last two stand in for the owner that 0.6.0 has not stored.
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
	// Because says what shows that.
	Because string
}

// Findings returns the stored findings about the files that the directory holds, and the others. If a read of those
// files fails, it returns the error, and all findings as their own.
func (d Dir) Findings() (own findings.List, outdated []Outdated, _ error) {
	stored, err := findings.Read(d.Disk, d.Data)
	if err != nil || len(stored) == 0 {
		return nil, nil, err
	}
	// A finding without evidence refuses nothing, so it is not worth reading all files for.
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

// Owner returns whose WAL the directory holds. That is unknown if no segment has a readable head.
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
	if errors.Is(err, storeactor.ErrFileLocked) { // it may be free again when the caller opens it
		return err
	}
	return onlyIOFailure(err)
}

// onlyIOFailure drops the error of a file that is missing or damaged. Such a file shows nothing about its origin, and
// the check that follows reports it.
func onlyIOFailure(err error) error {
	if proto.IsIOFailure(err) {
		return err
	}
	return nil
}

// replaces returns what shows that a finding is about other files, or "".
func (p *present) replaces(s findings.Stored) (because string) {
	index := indexOf(s)
	for _, r := range replacements {
		if r.shown(s, index, p) {
			return r.because
		}
	}
	return ""
}

// walEnd finds the index in the reason of a finding with LostSyncedEvidence. 0.6.0 has stored it nowhere else.
var walEnd = regexp.MustCompile(`the WAL ends at index (\d+)`)

// indexOf returns the raft index that the files of a finding had reached, or 0.
func indexOf(s findings.Stored) proto.Index {
	if s.Kind == proto.DatabaseDamaged {
		return storeactor.EvidenceIndex(s.Evidence)
	}
	if s.Kind != proto.WALDamaged {
		return 0
	}
	return indexIn(walEnd, s.Reason)
}
