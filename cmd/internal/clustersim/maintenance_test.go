package clustersim

import (
	"context"
	"time"

	"troupe/proto"
	"troupe/raftactor"
)

// maintainer hashes and defragments random members, so that the backend has jobs while faults strike.
func (w *world) maintainer() {
	known := hashes{}
	for ; w.faulty; w.sleep(w.upTo(2 * w.cfg.Election)) {
		p := w.anyProcess()
		if w.mix.faults > 0 && w.oneIn(4) {
			p.call("snapshot", w.cfg.Election, p.askForSnapshot)
		}
		if w.oneIn(2) {
			defragment := func() bool { return p.troupe.Store.Defragment(context.Background()) == nil }
			if p.call("defragment", w.cfg.Election, defragment) {
				w.note("defragmentation", p.member)
			}
			continue
		}
		revision := proto.Revision(w.head().revision)
		for _, p := range []*process{p, w.anyProcess()} {
			known.compare(p, revision, w.cfg.Election)
		}
	}
}

// askForSnapshot does what a downgrade does. The answer must not come before the record is in the WAL.
func (p *process) askForSnapshot() bool {
	index := p.troupe.Store.State().Applied
	p.troupe.Raft.SnapshotPast(index, func(err error) {
		if err != nil {
			return
		}
		p.w.count["snapshot on request"]++
		if log, err := raftactor.InspectLog(unlocked{p.disk}, walDir, 0); err == nil && log.Start.Index < index {
			p.w.fail(filesAgree, "%s reports a snapshot past %d, and has one at %d", p.Name, index, log.Start.Index)
		}
	})
	return true
}

// hashes are the results of HashKV, by the compacted and the hashed revision.
type hashes map[[2]proto.Revision]uint32

// compare hashes a member's keys up to a revision, or all for 0, and reports whether it got an answer in time.
func (known hashes) compare(p *process, revision proto.Revision, timeout time.Duration) bool {
	return p.call("hash", timeout, func() bool {
		h, err := p.troupe.Store.HashKV(context.Background(), revision)
		if err != nil {
			if p.w.crashes != nil {
				p.w.fail(statesMatch, "%s cannot hash revision %d: %v", p.Name, revision, err)
			}
			return false
		}
		at := [2]proto.Revision{h.CompactRevision, h.HashRevision}
		if other, ok := known[at]; ok {
			if p.w.count["hash compared"]++; other != h.Hash {
				p.w.fail(statesMatch, "%s has HashKV %+v, but it was %d before", p.Name, h, other)
			}
		}
		known[at] = h.Hash
		return true
	})
}
