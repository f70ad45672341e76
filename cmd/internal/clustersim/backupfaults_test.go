package clustersim

import (
	"math"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"troupe/cmd/node"
)

const (
	// backupFaultsPerRun come backupFaultPause/2 apart on average. Runs are much longer than continuous.ClockTolerance, or
	// every answer for a time would be within it.
	backupFaultsPerRun = 8
	backupFaultPause   = 10 * time.Second
	// clockErrorMin is doubled up to eleven times, to almost three days.
	clockErrorMin = 2 * time.Minute
)

// keySet has a bit for each key of a run.
type keySet uint

const (
	keyCount        = 3
	allKeys  keySet = 1<<keyCount - 1
)

// backupFlags are a member's flags for the continuous backup.
type backupFlags struct {
	keys                   keySet
	flush, base, retention time.Duration
}

type backupFault func(*world, *process)

// backupPlan names the faults that a run draws from, besides restarts and those of injectFault.
type backupPlan struct {
	name   string
	faults []backupFault
	// staysFull begins without pruning and ends with a full store, in which a shorter retention must make room.
	staysFull bool
	// forgetsRetention restarts members without --backup-retention, whose default is shorter.
	forgetsRetention bool
}

var (
	storeFaults = []backupFault{(*world).swapStore, (*world).mountLate, (*world).fillStore, (*world).protectStore}
	clockFaults = []backupFault{(*world).startWithWrongClock, (*world).stepClock}
	flagFaults  = []backupFault{(*world).changeAllKeys, (*world).changeKeys, (*world).changeIntervals}

	backupPlans = []backupPlan{
		{name: "backup with store faults", faults: storeFaults},
		{name: "backup with wrong clocks", faults: clockFaults, forgetsRetention: true},
		{name: "backup with changing flags", faults: flagFaults},
		{name: "backup with all faults", faults: slices.Concat(storeFaults, clockFaults, flagFaults)},
		{name: "backup with store faults and changing flags", faults: slices.Concat(storeFaults, flagFaults)},
		{name: "backup with store faults and wrong clocks", faults: slices.Concat(storeFaults, clockFaults)},
		{name: "backup in a store that stays full", faults: flagFaults[:1], staysFull: true},
	}
)

// backupRun is a run that is about the faults of the continuous backup.
type backupRun struct {
	backupPlan
	keys [keyCount]*age.X25519Identity
	// flags are those with which the members begin.
	flags backupFlags
	// firstWrongClock is when a clock was first wrong, or beyond the end of the run.
	firstWrongClock time.Duration
	// exchanged is set once a store has been mounted in place of another.
	exchanged bool
	// keyed is set once a member has started with keys.
	keyed bool
	// began is the start of the first calm period.
	began time.Duration
	// authority is nil unless the members have revocation lists.
	authority *authority
	// journal is what auditBackup replays.
	journal []func(*audit)
}

func isBackupSeed(seed uint64) bool { return seed%8 == 5 }

func (w *world) planBackupRun(plan backupPlan) {
	b := &backupRun{backupPlan: plan, firstWrongClock: math.MaxInt64}
	for i := range b.keys {
		b.keys[i], _ = age.GenerateX25519Identity() // crypto/rand is seeded, and does not fail
	}
	w.backups, w.backup.glitchOdds = b, 200<<w.random.IntN(3)
	if b.flags = w.drawIntervals(); !w.oneIn(3) {
		b.flags.keys = w.drawKeys()
	}
	if plan.staysFull {
		b.flags.retention = 0
	}
}

func (w *world) drawKeys() keySet { return 1 + keySet(w.random.UintN(uint(allKeys))) }

func (w *world) drawIntervals() backupFlags {
	f := backupFlags{flush: 700*time.Millisecond + w.upTo(time.Second), base: 4*time.Second + w.upTo(12*time.Second)}
	if w.oneIn(5) && !w.backups.staysFull {
		f.base = time.Hour // only a fault causes another base
	}
	if !w.oneIn(6) {
		f.retention = w.retentionMin() + w.upTo(25*time.Second)
	}
	return f
}

// retentionMin outlasts a request that stalls while its sender is paused.
func (w *world) retentionMin() time.Duration { return 2 * requestDelayElections * w.cfg.Election }

// identities returns the secret keys of a set.
func (w *world) identities(set keySet) (keys []age.Identity) {
	for i := 0; w.backups != nil && i < keyCount; i++ {
		if set&(1<<i) != 0 {
			keys = append(keys, w.backups.keys[i])
		}
	}
	return keys
}

func (p *process) applyBackupFlags(cfg *node.Config) {
	if p.w.backups == nil {
		return
	}
	var recipients []string
	for _, key := range p.w.identities(p.flags.keys) {
		recipients = append(recipients, key.(*age.X25519Identity).Recipient().String())
	}
	a, f := &cfg.Archive, p.flags
	a.FlushInterval, a.BaseInterval, a.Retention = f.flush, f.base, f.retention
	if p.w.backups.forgetsRetention && p.chainList != nil {
		a.Retention, a.DefaultRetention = a.Retention/4, true
	}
	a.EncryptTo = strings.Join(recipients, ",")
	p.w.backups.keyed = p.w.backups.keyed || f.keys != 0
	p.backupWriter.flags, p.backupWriter.started = f, p.w.now()
	p.w.logf("%s: starts with %+v, and its clock is %v ahead", p.Name, f, p.clockError)
}

// breakBackup lets the cluster work calmly, and then injects the plan's faults under a light load.
func (w *world) breakBackup() {
	b := w.backups
	w.count[b.name]++
	w.awaitHealthyBackup()
	b.began = w.now()
	w.workCalmly()
	w.faulty = true
	w.spawn(nil, w.occasionalClient)
	w.spawn(nil, w.monitor)
	if w.oneIn(4) {
		w.spawn(nil, w.replaceMember)
	}
	for range backupFaultsPerRun {
		w.sleep(w.upTo(backupFaultPause))
		p := w.anyProcess()
		if !w.oneIn(3) {
			p = w.backupWriterOf()
		}
		b.faults[w.random.IntN(len(b.faults))](w, p)
		switch w.sleep(w.upTo(w.upTo(2 * time.Second))); w.random.IntN(4) {
		case 0:
			w.restart(w.backupWriterOf())
		case 1:
			w.injectFault()
		}
	}
	if b.staysFull {
		w.fillForGood()
	}
	w.sleep(w.upTo(backupFaultPause))
	w.endBackupFaults()
}

// occasionalClient writes about twice a second, with pauses in which the cluster is idle.
func (w *world) occasionalClient() {
	for ; w.faulty; w.sleep(w.upTo(w.upTo(2 * time.Second))) {
		if w.writeRegisters(w.anyProcess(), "root", w.newPut()); w.oneIn(40) {
			w.sleep(w.upTo(backupFaultPause))
		}
	}
}

// backupWriterOf returns a process that reports to be the writer, or else any.
func (w *world) backupWriterOf() *process {
	for _, p := range w.processes() {
		if !p.dead && p.report().writer {
			return p
		}
	}
	return w.anyProcess()
}

// restart stops a process cleanly or kills it.
func (w *world) restart(p *process) {
	if p.serving && !p.paused && w.oneIn(2) {
		w.spawn(p, p.stop)
	} else {
		p.exit(w.oneIn(2), w.upTo(w.upTo(backupFaultPause)))
	}
}

// restartAll restarts the members at once, or one after the other.
func (w *world) restartAll() {
	rolling := w.oneIn(2)
	for _, p := range w.processes() {
		if w.restart(p.member.process); rolling {
			w.sleep(w.upTo(3 * time.Second))
		}
	}
}

// remount runs a change of the mounts, and notes which processes it takes by surprise.
func (w *world) remount(change func()) {
	var before [membersMax]*volume
	for i, m := range w.members {
		before[i] = w.volume(m)
	}
	change()
	w.backups.exchanged = true
	for i, m := range w.members {
		if p := m.process; p != nil && w.volume(m) != before[i] {
			w.note("store changes under a member", m)
			a := &p.backupWriter
			a.former, a.remounted, a.responses = append(a.former, before[i]), w.now(), 0
		}
	}
}

// swapStore gives all members the same empty store. One time in four, the old one never returns.
func (w *world) swapStore(p *process) {
	old, empty := w.backup.shared, newVolume()
	w.note("store vanishes", p.member)
	if w.remount(func() { w.backup.shared = empty }); w.oneIn(4) {
		return
	}
	w.clock.AfterFunc(w.upTo(2*backupFaultPause), func() {
		if w.faulty && w.backup.shared == empty {
			w.note("store returns", p.member)
			w.remount(func() { w.backup.shared = old })
		}
	})
}

// mountLate restarts one member or all, each with an empty directory of its own in place of the store.
func (w *world) mountLate(p *process) {
	late := []*process{p}
	if w.oneIn(2) {
		late = w.processes()
	}
	for _, p := range late {
		w.note("store mounted late", p.member)
		p.exit(w.oneIn(2), w.upTo(time.Second))
		w.remount(func() { p.mountPoint = newVolume() })
		w.clock.AfterFunc(w.upTo(2*backupFaultPause), func() { w.remount(func() { p.mountPoint = nil }) })
	}
}

// fillStore leaves room for a few segments or a base, or for less than is stored.
func (w *world) fillStore(p *process) {
	v := w.volume(p.member)
	v.capacity = max(1, v.bytes+w.random.IntN(8<<10)-2<<10)
	w.logf("the store has %d of %d bytes", v.bytes, v.capacity)
	w.clock.AfterFunc(w.upTo(2*backupFaultPause), func() { v.capacity = 0 })
	if w.oneIn(2) {
		w.flood()
	}
}

// fillForGood fills the store until the WALs have moved on. Then the operator shortens the retention.
func (w *world) fillForGood() {
	w.backup.shared.capacity = w.backup.shared.bytes
	for range 2 {
		w.flood()
		w.sleep(w.upTo(backupFaultPause))
	}
	for _, m := range w.members {
		m.flags.retention = w.retentionMin()
	}
	w.restartAll()
}

func (w *world) protectStore(p *process) {
	w.volume(p.member).readOnlyUntil = w.now() + w.upTo(2*backupFaultPause)
	if w.oneIn(2) {
		w.flood()
	}
}

// startWithWrongClock restarts one member or all with the same wrong clock. It is corrected while they run, or by
// another restart, or only when the faults end.
func (w *world) startWithWrongClock(p *process) {
	wrong, by := []*process{p}, w.drawClockError()
	if w.oneIn(2) {
		wrong = w.processes()
	}
	for _, p := range wrong {
		w.note("start with a wrong clock", p.member)
		p.exit(w.oneIn(2), w.upTo(time.Second))
		w.setClock(p.member, by)
	}
	w.correctClocks(wrong)
}

func (w *world) stepClock(p *process) {
	w.note("clock steps", p.member)
	w.setClock(p.member, w.drawClockError())
	w.correctClocks([]*process{p})
}

func (w *world) drawClockError() time.Duration {
	by := (clockErrorMin + w.upTo(clockErrorMin)) << w.random.IntN(11)
	if w.oneIn(2) {
		return -by
	}
	return by
}

func (w *world) setClock(m *member, wrongBy time.Duration) {
	w.logf("%s: its clock is now %v ahead", m.Name, wrongBy)
	if m.clockError = wrongBy; wrongBy != 0 {
		w.backups.firstWrongClock = min(w.backups.firstWrongClock, w.now())
	}
}

func (w *world) correctClocks(wrong []*process) {
	if w.oneIn(8) {
		return
	}
	restart := w.oneIn(2)
	w.clock.AfterFunc(w.upTo(backupFaultPause), func() {
		for _, p := range wrong {
			if restart && w.faulty {
				p.member.process.exit(false, w.upTo(time.Second))
			}
			if w.faulty {
				w.setClock(p.member, 0)
			}
		}
	})
}

// changeAllKeys restarts all members with other keys, or with none.
func (w *world) changeAllKeys(p *process) {
	keys := w.drawKeys()
	if w.oneIn(5) && !w.backups.staysFull {
		keys = 0
	}
	w.note("all keys change", p.member)
	for _, m := range w.members {
		m.flags.keys = keys
	}
	w.restartAll()
}

func (w *world) changeKeys(p *process) {
	if p.flags.keys = w.drawKeys(); w.oneIn(2) {
		w.note("one member drops its keys", p.member)
		p.flags.keys = 0
	}
	w.restart(p)
}

func (w *world) changeIntervals(p *process) {
	w.note("one member's intervals change", p.member)
	keys := p.flags.keys
	p.flags = w.drawIntervals()
	p.flags.keys = keys
	w.restart(p)
}

// endBackupFaults mounts one store everywhere and gives all members the same keys. Intervals go on differing, and in
// one run of four so do the clocks.
func (w *world) endBackupFaults() {
	w.faulty = false
	keys, clocksStay := w.anyProcess().flags.keys, w.oneIn(4)
	// Members without keys would rightly go on with the earlier ones, or refuse the store for good.
	if keys == 0 && w.backups.keyed {
		keys = w.drawKeys()
	}
	for _, m := range w.members {
		w.remount(func() { m.mountPoint = nil })
		if !clocksStay {
			w.setClock(m, 0)
		}
		if m.flags.keys = keys; m.process != nil && m.process.backupWriter.flags.keys != keys {
			m.process.exit(false, w.upTo(time.Second))
		}
	}
	if w.backup.shared.readOnlyUntil = 0; !w.backups.staysFull {
		w.backup.shared.capacity = 0
	}
}
