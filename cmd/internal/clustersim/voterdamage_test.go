package clustersim

import (
	"errors"
	"slices"
	"strings"
	"time"

	"troupe/cmd/node"
	lifecycle "troupe/cmd/node/member"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
	"troupe/storeactor"
)

var errFilesVanished = errors.New("the files were moved")

// voter is what runs with damaged voters know about a machine.
type voter struct {
	// lost keeps the machine down, and so does damagedForGood once its process has ended.
	lost, damagedForGood bool
	// segmentDamaged says that a WAL segment is damaged which no start needs.
	segmentDamaged bool
	// Until throttledUntil, heartbeats reach the member, and no entry or snapshot does.
	throttledUntil time.Duration
	// reached is the highest index that the member has applied or, without a database, committed.
	reached proto.Index
}

func (v *voter) staysDown() bool { return v.lost || v.damagedForGood }

// withdrawal is what they know about a process that leaves service.
type withdrawal struct {
	// damage is that of the database, and found tells the store of it.
	damage error
	found  func(error)
	// outOfRaft is set when the member has lost its files, and its peers cannot reach it any more.
	outOfRaft bool
	signalled bool
	resumedAt time.Duration
	// commits are the member's commit indexes since the damage.
	commits []commitAt
}

type commitAt struct {
	at    time.Duration
	index proto.Index
}

// damageable is a database whose checks can fail. The model below it stays sound, for the start after a remedy.
type damageable struct {
	installable
	p *process
}

type installable interface {
	storeactor.File
	Install(path string, check func(storeactor.File) error) error
}

func (p *process) openDamageable(path string) (storeactor.File, error) {
	file, err := p.openDatabase(path)
	if err != nil || p.w.voters == nil {
		return file, err
	}
	return damageable{file.(installable), p}, nil
}

func (d damageable) Damage() error                         { return d.p.damage }
func (d damageable) OnDamage(found func(error))            { d.p.found = found }
func (d damageable) Scrub(func(time.Duration) error) error { return d.p.damage }

func (d damageable) View() (storeactor.FileView, error) {
	if d.p.damage != nil {
		return nil, d.p.damage
	}
	return d.installable.View()
}

func (d damageable) Begin() (storeactor.FileWrite, error) {
	if d.p.damage != nil {
		return nil, d.p.damage
	}
	return d.installable.Begin()
}

// damageDatabase lets a running member find damage. Two times in three its next start would find that again.
func (w *world) damageDatabase(p *process) {
	w.spawn(p, func() {
		if p.troupe == nil || p.stopping || p.damage != nil {
			return
		}
		w.note("database damaged while running", p.member)
		if p.troupe.Raft.Status().IsLeader() {
			w.note("leader's database damaged", p.member)
		}
		if p.installing {
			w.note("database damaged during an install", p.member)
		}
		if w.oneIn(2) { // so that entries which it keeps in memory soon stop its appends
			p.troupe.Raft.LimitMemory(raftactor.Memory{Backlog: 4 << 10})
		}
		p.damagedForGood = w.faulty && !w.oneIn(3)
		p.damage = &proto.FindingError{Err: storeactor.ErrFileDamaged,
			Finding: proto.Finding{Kind: proto.DatabaseDamaged, File: databasePath, Reason: "a bit has flipped"}}
		p.found(p.damage)
	})
}

// damageOldSegment flips a bit in the oldest WAL segment, once no start needs that any more.
func (w *world) damageOldSegment(p *process) {
	names, _ := p.disk.List(walDir) // a new member has none
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".wal") })
	if len(names) < 2 || p.segmentDamaged {
		return
	}
	segment := walDir + "/" + slices.Min(names)
	p.flipBit(segment)
	without := p.startIndex()
	p.flipBit(segment)
	w.spawn(p, func() {
		// A snapshot is known to be durable when the next one is written.
		if without > 0 && w.eventually(4*w.cfg.Election, func() bool { return p.startIndex() > without }) &&
			w.faulty && !p.segmentDamaged && p.flipBit(segment) {
			w.note("old segment damaged", p.member)
			p.segmentDamaged = true
		}
	})
}

// flipBit reports whether the file still exists.
func (p *process) flipBit(path string) bool {
	content, err := p.disk.ReadFile(path)
	if err != nil {
		return false
	}
	file := must(p.disk.Open(path))
	must(file.WriteAt([]byte{content[len(content)/2] ^ 0x10}, int64(len(content)/2)))
	check(errors.Join(file.Sync(disk.SnapFile), file.Close()))
	return true
}

// startIndex returns the snapshot from which a start would read the WAL, or 0 if it could not.
func (p *process) startIndex() proto.Index {
	log, err := raftactor.InspectLog(unlocked{p.disk}, walDir, 0)
	if err != nil {
		return 0
	}
	return log.Start.Index
}

// detach takes a member's files from their path. The operator puts them back, and restarts it.
func (w *world) detach(p *process, duration time.Duration) {
	if !p.serving {
		return
	}
	w.spawn(p, func() {
		p.troupe.Member.Detach(errFilesVanished)
		w.sleep(duration)
		p.stop()
	})
}

// isRemoved also asks the members without a database, which may meet a removal before any other has applied it.
func (w *world) isRemoved(id proto.MemberID) bool {
	return slices.Contains(w.membership().Removed, id) || slices.ContainsFunc(w.members, func(m *member) bool {
		p := m.process
		return p != nil && p.damage != nil && p.members != nil && slices.Contains(p.members.Removed, id)
	})
}

func (p *process) withdrawn() bool { return p.damage != nil || p.life == lifecycle.Detached }

// expects reports whether a process may end with that error.
func (p *process) expects(err error) bool {
	return err == nil || p.damage != nil && errors.Is(err, storeactor.ErrFileDamaged) ||
		p.w.voters != nil && errors.Is(err, errFilesVanished)
}

// reachable is Simulation.Peer.
func (p *process) reachable(peerURL string) *node.Troupe {
	w := p.w
	m := w.members[slices.IndexFunc(w.members, func(m *member) bool { return m.PeerURLs[0] == peerURL })]
	w.sleep(w.upTo(2 * w.latency))
	peer := w.listener(m.ID)
	if peer == nil || peer.paused || w.isCut(p.ID, m.ID) || w.isCut(m.ID, p.ID) || w.glitch() {
		return nil
	}
	return peer.troupe
}
