//go:build long

package doublefaults

import (
	"fmt"
	"math/rand/v2"
)

// fault is the second fault.
type fault string

const (
	down   fault = "down"   // killed, and started again later
	behind fault = "behind" // cut off from its peers, but not from its clients
	slow   fault = "slow"   // each sync takes long
	lost   fault = "lost"   // killed, and its directory is gone
)

// gap is what the cluster writes during the second fault.
type gap string

const (
	small gap = "a small gap"
	// large is more entries and more bytes than a sound leader sends in place of a snapshot.
	large    gap = "a gap above 5,000 entries"
	snapshot gap = "a gap that needs a snapshot"
	// purged also deletes the missed entries from the WAL of every member that is sound meanwhile.
	purged gap = "a gap that outlasts the WAL"
)

// step is one of the three things that happen in every round.
type step string

const (
	injectFault  step = "fault"
	injectDamage step = "damage"
	writeGap     step = "gap"
)

// ending is what happens before the second fault ends.
type ending string

const (
	nothingMore    ending = "nothing more fails"
	othersLost     ending = "the sound members that are ahead are lost"
	damagedCrashes ending = "the damaged member crashes"
)

type role string

const (
	damagedRole role = "the damaged member"
	faultyRole  role = "the faulty member"
	soundRole   role = "a sound member"
)

// plan is what a seed decides.
type plan struct {
	seed uint64
	// Of size members, one is damaged, and faulty others have the fault.
	size, faulty int
	fault        fault
	gap          gap
	steps        []step
	leader       role
	ending       ending
	// kills says whether the operator stops the members with SIGKILL.
	kills bool
}

func newPlan(seed uint64) plan {
	random := rand.New(rand.NewPCG(seed, 82))
	p := plan{seed: seed, size: 3, faulty: 1, ending: nothingMore}
	p.fault = []fault{down, behind, slow, lost}[seed%4]
	if random.IntN(4) == 0 {
		p.size = 5
		p.faulty = pick(random, 1, 2, 2)
	}
	p.gap = pick(random, small, large, snapshot)
	p.steps = pick(random, []step{injectFault, writeGap, injectDamage}, []step{injectFault, injectDamage, writeGap},
		[]step{injectDamage, injectFault, writeGap})
	p.leader = pick(random, damagedRole, faultyRole, soundRole)
	p.kills = pick(random, false, true)
	switch {
	case seed/4%2 == 0:
	case p.fault == lost:
		p.ending = damagedCrashes
	default:
		p.ending = othersLost
	}
	// It takes 70 MB, so it is only for the rounds in which it can break the rule's condition.
	if p.ending == othersLost && p.fault != slow && p.steps[1] == writeGap && p.gap != large {
		p.gap = purged
	}
	return p
}

func pick[T ~string | int | bool | []step](random *rand.Rand, options ...T) T {
	return options[random.IntN(len(options))]
}

func (p plan) String() string {
	return fmt.Sprintf("%d of %d members %s, %s leads, %s, in the order %v; then %s", p.faulty, p.size, p.fault, p.leader,
		p.gap, p.steps, p.ending)
}

func (p plan) majority() int { return p.size/2 + 1 }

// serverArgs make members take snapshots within a round.
func (p plan) serverArgs() []string {
	args := []string{"--election-timeout=500", "--heartbeat-interval=50"}
	if p.gap == small || p.gap == large {
		return append(args, "--snapshot-count=1000")
	}
	return append(args, "--snapshot-count=30", "--snapshot-catchup-entries=5", "--wal-catchup-bytes=-1", "--max-wals=1")
}

// mustStay reports whether the damaged member must run for as long as the second fault lasts. If the damage comes
// first, it may rightly have decided to leave before. A slow member may have caught up at any time.
func (p plan) mustStay() bool {
	return p.steps[0] == injectFault && p.fault != slow && p.size-p.faulty == p.majority()
}
