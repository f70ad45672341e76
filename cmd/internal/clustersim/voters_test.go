package clustersim

import (
	"slices"
	"testing"
	"time"
)

var voterSuite = suite{simulate: simulateVoters, seeds: 90, coverage: []string{
	"3 members", "5 members", "database damaged while running", "leader's database damaged", "member damaged",
	"member detached", "old segment damaged", "damaged member leaves", "served with a damaged voter",
	"no quorum is promised", "damaged member leads", "damaged member sends its WAL", "damaged member gets a snapshot",
	"install finished by a start", "member added", "member removed",
}}

func TestDamagedVoters(t *testing.T) { voterSuite.run(t) }

// voterRun is a run in which members lose their databases and go on voting.
type voterRun struct {
	// plot is the order of events that the seed's other faults disturb.
	plot func(*world, cast)
}

// cast gives the members their parts. Without the absent ones, the quorum needs all others.
type cast struct {
	damaged *member
	absent  []*member
}

var voterPlots = []func(*world, cast){
	(*world).loseLeaderAfterAbsence, (*world).returnSlowly, (*world).leaveDamagedBehind, (*world).damageAtRandom,
}

func simulateVoters(t *testing.T, seed uint64, bug mutation) *world {
	w := newWorld(t, seed, 0xdb, bug)
	w.voters = &voterRun{plot: voterPlots[seed%uint64(len(voterPlots))]}
	w.cfg.Election, w.cfg.MaxWALs = 5*w.cfg.Heartbeat, 2<<w.random.IntN(4)
	backups := w.oneIn(20)
	if backups {
		w.configureBackup(0)
	}
	w.bootstrap([]int{3, 3, 5}[w.random.IntN(3)])
	watchers := w.random.IntN(2)
	for _, m := range w.members {
		m.watchers = m.watchers[:watchers]
	}
	return w.play(func() {
		w.damageVoters()
		if backups {
			w.awaitBackup()
		}
	})
}

func (w *world) damageVoters() {
	w.startInitialMembers()
	w.count[[]string{3: "3 members", 5: "5 members"}[len(w.initialMembers)]]++
	w.faulty = true
	w.spawn(nil, func() { w.registerClient("root") })
	for _, client := range []func(){w.lockClient, w.administrator, w.maintainer, w.replaceMember} {
		if w.oneIn(3) {
			w.spawn(nil, client)
		}
	}
	if !w.oneIn(4) {
		w.spawn(nil, w.disturb)
	}
	initialMembers := slices.Clone(w.members[:len(w.initialMembers)])
	w.random.Shuffle(len(initialMembers), func(i, j int) {
		initialMembers[i], initialMembers[j] = initialMembers[j],
			initialMembers[i]
	})
	w.voters.plot(w, cast{damaged: initialMembers[0], absent: initialMembers[1 : 1+len(initialMembers)/2]})
	w.heal()
	w.requireQuorumRule()
	w.requireRelief()
	w.checkRecovery()
	w.checkHistory()
}

// disturb adds the faults of the other runs, and further damage.
func (w *world) disturb() {
	for w.sleep(w.upTo(4 * w.cfg.Election)); w.faulty; w.sleep(w.upTo(8 * w.cfg.Election)) {
		switch p := w.anyProcess(); w.random.IntN(10) {
		case 0:
			w.damageDatabase(p)
		case 1:
			w.damageOldSegment(p)
		case 2:
			w.detach(p, w.upTo(6*w.cfg.Election))
		default:
			w.injectFault()
		}
	}
}

func (w *world) lose(members ...*member) {
	for _, m := range members {
		m.lost = true
		m.process.exit(w.oneIn(2), 0)
	}
}

func (w *world) bringBack(members ...*member) {
	for _, m := range members {
		m.lost = false
		w.start(m)
	}
}

// moveOn makes the log grow beyond what members keep in memory.
func (w *world) moveOn() {
	for range 1 + w.random.IntN(2) {
		w.eventually(4*w.cfg.Election, func() bool { return w.leader().leads() })
		w.flood()
		w.sleep(w.upTo(w.cfg.Election))
	}
}

// damageDuringAbsence leaves the absent members behind, before or after the damage.
func (w *world) damageDuringAbsence(c cast) {
	w.lose(c.absent...)
	if w.oneIn(2) {
		w.moveOn()
	}
	w.damageDatabase(c.damaged.process)
	w.sleep(w.upTo(w.cfg.Election))
	w.moveOn()
}

// loseIntactCopies leaves the newest entries on damaged members only.
func (w *world) loseIntactCopies(c cast) {
	witnesses := slices.DeleteFunc(slices.Clone(w.members[:len(w.initialMembers)]), func(m *member) bool {
		return m == c.damaged || slices.Contains(c.absent, m)
	})
	for i, m := range witnesses {
		if i > 0 && w.oneIn(2) {
			w.damageDatabase(m.process)
		} else {
			w.lose(m)
		}
	}
}

func (w *world) loseLeaderAfterAbsence(c cast) {
	w.damageDuringAbsence(c)
	w.loseIntactCopies(c)
	w.bringBack(c.absent...)
	w.sleep(w.upTo(6 * w.cfg.Election))
}

// returnSlowly lets the absent members know their leader long before they have its entries.
func (w *world) returnSlowly(c cast) {
	w.damageDuringAbsence(c)
	slow := 2*time.Second + w.upTo(3*time.Second)
	for _, m := range c.absent {
		m.throttledUntil = w.now() + slow
	}
	w.bringBack(c.absent...)
	w.sleep(w.upTo(slow + 3*time.Second))
	if w.oneIn(2) {
		w.loseIntactCopies(c)
	}
}

// leaveDamagedBehind lets the damaged member need a snapshot, once or twice, and then the quorum need that member.
func (w *world) leaveDamagedBehind(c cast) {
	w.damageDuringAbsence(c)
	for range 1 + w.random.IntN(2) {
		w.partition([]*member{c.damaged}, time.Hour)
		w.bringBack(c.absent...)
		w.sleep(3 * w.cfg.Election)
		w.moveOn()
		w.moveOn()
		w.lose(c.absent...)
		w.reconnect(c.damaged)
		w.sleep(3 * w.cfg.Election)
		w.moveOn()
	}
	if w.oneIn(2) {
		w.loseIntactCopies(c)
		w.bringBack(c.absent...)
	}
}

func (w *world) reconnect(m *member) {
	for _, other := range w.members {
		for _, l := range []*link{w.link(m.ID, other.ID), w.link(other.ID, m.ID)} {
			l.cutUntil = min(l.cutUntil, w.now())
		}
	}
}

func (w *world) damageAtRandom(c cast) {
	w.damageDatabase(c.damaged.process)
	for range 4 + w.random.IntN(6) {
		switch p := w.anyProcess(); w.random.IntN(6) {
		case 0:
			w.damageDatabase(p)
		case 1:
			w.lose(p.member)
		case 2:
			w.bringBack(p.member)
		case 3:
			w.injectFault()
		default:
			w.moveOn()
		}
		w.sleep(w.upTo(w.cfg.Election))
	}
}
