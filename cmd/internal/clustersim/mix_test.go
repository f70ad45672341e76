package clustersim

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/transport"
)

// mix is what a general run draws for itself. Each seed leaves many kinds of fault out and repeats the others, which
// reaches states that an even mix of all kinds seldom does. The zero value is that even mix, with small values.
type mix struct {
	// kinds are the cases of injectFault that occur.
	kinds  []int
	faults int
	// paddingMax bounds the bytes that are added to a value.
	paddingMax int
	// resizes lets the cluster grow and shrink, with up to changePause between two changes.
	resizes     bool
	changePause time.Duration
	// roughStarts lets faults strike members that catch up after a restart.
	roughStarts bool
	// gatherMax is for how long the transport may gather messages, which it then merges.
	gatherMax          time.Duration
	checkpointInterval time.Duration
}

func pick[T int | int64 | time.Duration | proto.Member](w *world, choices ...T) T {
	return choices[w.random.IntN(len(choices))]
}

// drawMix returns the number of founders. The sizes lie on both sides of 4 KiB, above which appends and proposals have
// rules of their own, and of a segment's size.
func (w *world) drawMix() (initialMembers int) {
	x, c := &w.mix, &w.cfg
	for range 1 + w.random.IntN(faultKinds) {
		x.kinds = append(x.kinds, w.random.IntN(faultKinds))
	}
	x.faults = 3 + w.random.IntN(9)
	x.paddingMax = pick(w, 0, 0, 500, 6000)
	w.segmentBytes = pick[int64](w, 4<<10, 16<<10, 64<<10)
	c.SnapshotCount *= uint64(pick(w, 1, 1, 10))
	x.roughStarts = w.oneIn(2)
	x.gatherMax = pick(w, 0, c.Heartbeat/10, c.Heartbeat)
	c.LeaseCheckpoint = w.oneIn(2)
	x.checkpointInterval = w.upTo(time.Second)
	if w.learner.Role == proto.LearnerStandby {
		return pick(w, 3, 4, 5)
	}
	x.resizes = true
	x.changePause = pick(w, time.Millisecond, c.Heartbeat, 2*c.Election)
	c.MaxLearners = votersMax - 1
	return 1 + w.random.IntN(votersMax)
}

func (w *world) drawFault() int {
	if len(w.mix.kinds) == 0 {
		return w.random.IntN(faultKinds)
	}
	return pick(w, w.mix.kinds...)
}

// padding makes some values large.
func (w *world) padding() int {
	if w.mix.paddingMax == 0 || !w.oneIn(3) {
		return 0
	}
	return w.random.IntN(w.mix.paddingMax)
}

// roughenStart runs when a process has opened its files.
func (p *process) roughenStart() {
	w := p.w
	if !w.mix.roughStarts || !w.faulty {
		return
	}
	switch w.random.IntN(3) {
	case 0:
		p.crashIn = 1 + w.random.IntN(6)
	case 1:
		w.note("disk stall after a start", p.member)
		p.stalledUntil = w.now() + w.upTo(3*w.cfg.Election)
	}
}

// gather holds a message back as the transport does while it has no stream, and reports whether it did. What has
// gathered goes through the transport's own merging.
func (p *process) gather(peer *process, m *raftpb.Message) bool {
	w := p.w
	if len(p.gathered[peer]) == 0 {
		if w.mix.gatherMax == 0 || !w.faulty || !w.oneIn(4) {
			return false
		}
		p.AfterFunc(w.upTo(w.mix.gatherMax), func() { p.sendGathered(peer) })
	}
	p.gathered[peer] = append(p.gathered[peer], m)
	return true
}

func (p *process) sendGathered(peer *process) {
	for _, m := range p.gathered[peer] {
		p.w.count["merged "+m.GetType().String()]++
	}
	for _, m := range transport.Condense(p.gathered[peer]) {
		p.w.count["merged "+m.GetType().String()]--
		p.deliver(peer, m)
	}
	delete(p.gathered, peer)
}
