//go:build long

package operatorerrors

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// row is one kind of slip.
type row struct {
	name   string
	weight int
	// origins is set if the slip needs a cluster with one of them.
	origins []origin
	draw    func(dice) operatorError
	// apply runs while the slip's members are stopped.
	apply func(*round, operatorError)
}

// operatorError is a row with its drawn details.
type operatorError struct {
	*row
	members []int
	// files has the snapshot that each of the members gets, if the slip restores.
	files []file
	bump  bump
}

// file names a snapshot. All are saved before the first episode.
type file string

const (
	earlyFile file = "early.db"
	lateFile  file = "late.db"
	// twinFile continues earlyFile with other writes, up to the revision of lateFile.
	twinFile file = "twin.db"
)

// bump is the flags of a restore beyond those that name the member.
type bump string

const (
	defaultBump bump = ""
	equalBump   bump = "--bump-revision 1000000 --mark-compacted"
	noBump      bump = "--bump-revision 0"
)

const oldVolume = "old volume"

var table = []row{
	{"wiped volume", 7, nil, someMembers, (*round).wipe},
	{oldVolume, 6, nil, someMembers, (*round).putBack},
	{"swapped volumes", 2, nil, func(d dice) operatorError { return operatorError{members: d.members(2, 2, 3)} },
		(*round).swap},
	{"restore from one file", 7, nil, oneFile, (*round).restoreMembers},
	{"restore from different files", 3, nil, differentFiles(earlyFile, lateFile), (*round).restoreMembers},
	{"restore from files of equal revision", 3, nil, differentFiles(lateFile, twinFile), (*round).restoreMembers},
	{"restored db beside the old WAL", 2, nil, oneFile, (*round).copyDatabase},
	{"restored db beside the WAL of an earlier restore", 3, []origin{fromFile}, oneFile, (*round).copyDatabase},
	{"founder without its volume", 14, []origin{grown, regrown}, onlyInitialMember, (*round).wipe},
	{"founder on a copy from when it was alone", 7, []origin{grown, regrown}, onlyInitialMember, (*round).putBackLone},
	{"founder restored alone, with its first IDs", 7, []origin{grown}, initialMemberFromFile, (*round).restoreLone},
	{"--force-new-cluster left behind", 36, []origin{recovered}, onlyInitialMember, (*round).leaveFlag},
	{"--force-new-cluster by mistake", 3, nil, onlyInitialMember, (*round).leaveFlag},
}

func someMembers(d dice) operatorError { return operatorError{members: d.members(1, 1, 2, 2, 3)} }

func onlyInitialMember(dice) operatorError { return operatorError{members: []int{0}} }

func initialMemberFromFile(d dice) operatorError {
	return operatorError{members: []int{0}, files: []file{pick(d, earlyFile, lateFile)}, bump: pick(d, equalBump, noBump)}
}

func oneFile(d dice) operatorError {
	s := someMembers(d)
	s.files = slices.Repeat([]file{pick(d, earlyFile, lateFile)}, len(s.members))
	s.bump = pick(d, defaultBump, equalBump, noBump)
	return s
}

func differentFiles(a, b file) func(dice) operatorError {
	return func(d dice) operatorError {
		s := operatorError{members: d.members(2, 3, 3), bump: pick(d, defaultBump, equalBump, noBump)}
		s.files = []file{a, b, pick(d, a, b, earlyFile)}[:len(s.members)]
		d.Shuffle(len(s.files), func(i, j int) { s.files[i], s.files[j] = s.files[j], s.files[i] })
		return s
	}
}

func (s operatorError) details() string {
	var parts []string
	for i, m := range s.members {
		parts = append(parts, memberName(m))
		if s.files != nil {
			parts[i] += "=" + string(s.files[i])
		}
	}
	return fmt.Sprintf(" (%s)", strings.TrimSpace(strings.Join(parts, " ")+" "+string(s.bump)))
}

func (r *round) wipe(s operatorError) {
	for _, i := range s.members {
		m := r.members[i]
		r.discard(m.Dir)
		m.volume = volume{loss: wiped}
	}
}

func (r *round) putBack(s operatorError) {
	for _, i := range s.members {
		m := r.members[i]
		r.discard(m.Dir)
		r.copy(m.Dir+".old", m.Dir)
		m.volume = volume{loss: putBack, completeUntil: r.savedAt, forced: r.origin == recovered && i == 0}
	}
}

func (r *round) putBackLone(operatorError) {
	m := r.members[0]
	r.discard(m.Dir)
	r.copy(m.Dir+".lone", m.Dir)
	m.volume = volume{loss: putBack, alone: true, restoredAlone: r.origin == regrown}
}

func (r *round) restoreLone(s operatorError) {
	m := r.members[0]
	r.discard(m.Dir)
	r.restore(m, r.members[:1], s.files[0], s.bump, m.Dir)
	m.volume = volume{loss: restored, completeUntil: r.savedAt, alone: true, restoredAlone: true}
}

// swap rotates the volumes of the members.
func (r *round) swap(s operatorError) {
	a := r.members[s.members[0]]
	for _, i := range s.members[1:] {
		b := r.members[i]
		r.exchange(a.Dir, b.Dir)
		a.volume, b.volume = b.volume, a.volume
		a.volume.misplaced = true
		b.volume.misplaced = true
	}
}

func (r *round) restoreMembers(s operatorError) {
	for n, i := range s.members {
		m := r.members[i]
		r.discard(m.Dir)
		r.restore(m, r.members, s.files[n], s.bump, m.Dir)
		m.volume = volume{loss: restored, completeUntil: r.savedAt, renamed: true}
		m.volume.source = string(s.files[n]) + string(s.bump)
	}
}

func (r *round) copyDatabase(s operatorError) {
	for n, i := range s.members {
		m := r.members[i]
		elsewhere := m.Dir + ".elsewhere"
		r.restore(m, r.members, s.files[n], s.bump, elsewhere)
		r.copy(filepath.Join(elsewhere, databasePath), filepath.Join(m.Dir, databasePath))
		r.discard(elsewhere)
		if m.volume.loss == nothingLost {
			m.volume.completeUntil = r.savedAt
		}
		m.volume.loss = restored
		m.volume.source = ""
	}
}

func (r *round) leaveFlag(operatorError) { r.members[0].force = true }
