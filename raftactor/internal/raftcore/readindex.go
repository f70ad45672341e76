package raftcore

import (
	"encoding/binary"
	"slices"
)

// reads are the linearizable reads that wait for an index, and the rounds that are out.
//
// A round asks the leader once for all reads that had arrived when it started. A read must never be answered by a round
// that started before the read did: the index of that round may be older than a write that the reader has already seen
// acknowledged. Any later round will do, so an answer also completes the rounds before its own, and a retry is just
// another round.
//
// The rounds are void when the term or the leader changes: raft may have lost them without a word. Their reads then
// join the next one.
type reads struct {
	// waiting are the reads that no round covers yet.
	waiting []*Read
	// out are the rounds without an answer, oldest first. The first has at least one read.
	out []round
	// covered counts their reads.
	covered int
	// retryAt is the tick at which the newest round counts as lost.
	retryAt int
	// paused says that no round may overlap those that are out, until OverlapDue.
	paused bool
	// timed is the round that was newest when the last pause began, and slow says that it outlasted the pause.
	timed uint64
	slow  bool
}

// round holds the reads that arrived between the start of the previous round and its own.
type round struct {
	id    uint64
	reads []*Read
}

// count is the number of reads without an answer.
func (r *reads) count() int { return len(r.waiting) + r.covered }

// oldest returns the read that has waited longest among those that are not quiet, or nil.
func (r *reads) oldest() *Read {
	for _, o := range r.out {
		if m := firstCounted(o.reads); m != nil {
			return m
		}
	}
	return firstCounted(r.waiting)
}

// firstCounted returns the first read that is not quiet, or nil.
func firstCounted(list []*Read) *Read {
	for _, m := range list {
		if !m.Quiet {
			return m
		}
	}
	return nil
}

// start begins a round for all reads and returns its context: the ID, big-endian, as in etcd.
func (r *reads) start(id uint64) []byte {
	r.out = append(r.out, round{id, r.waiting})
	r.covered, r.waiting = r.count(), nil
	return binary.BigEndian.AppendUint64(nil, id)
}

// finish removes and returns the reads that the round with this context covers.
func (r *reads) finish(context []byte) []*Read {
	if len(context) != 8 {
		return nil
	}
	id := binary.BigEndian.Uint64(context)
	return r.take(slices.IndexFunc(r.out, func(o round) bool { return o.id == id }) + 1)
}

// take removes the n oldest rounds, and the retries that only they needed. It returns their reads.
func (r *reads) take(n int) (taken []*Read) {
	for n < len(r.out) && len(r.out[n].reads) == 0 {
		n++
	}
	for _, o := range r.out[:n] {
		if taken == nil {
			taken = o.reads
		} else {
			taken = append(taken, o.reads...)
		}
	}
	r.out = slices.Delete(r.out, 0, n)
	r.covered -= len(taken)
	return taken
}

// void ends all rounds. Their reads wait again, before those that came later.
func (r *reads) void() { r.waiting = append(r.take(len(r.out)), r.waiting...) }

// expire removes and returns the reads that arrived at or before tick since. All lists are in the order of arrival.
func (r *reads) expire(since int) (gone []*Read) {
	cut := func(list []*Read) []*Read {
		n := 0
		for n < len(list) && list[n].since <= since {
			n++
		}
		gone = append(gone, list[:n]...)
		return list[n:]
	}
	for i := range r.out {
		r.out[i].reads = cut(r.out[i].reads)
	}
	r.covered -= len(gone)
	r.take(0)
	r.waiting = cut(r.waiting)
	return gone
}

func (r *reads) endPause() {
	r.paused = false
	r.slow = slices.ContainsFunc(r.out, func(o round) bool { return o.id == r.timed })
}
