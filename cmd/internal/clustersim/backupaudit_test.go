package clustersim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore/storetest"
	"troupe/cmd/internal/backup/replay"
	"troupe/proto"
)

const (
	ageMagic = "age-encryption.org/v1\n"
	// A standby looks for its head after headCheckPause or four flush intervals. It then needs up to responsesToNotice
	// answers to find out that its store is another one.
	headCheckPause    = 5 * time.Second
	responsesToNotice = 4
	// plaintextNotice covers a few flush intervals, a stalled request and a pause.
	plaintextNotice = 15 * time.Second
)

// backupWriter is what the checkers know of a process's archive actor.
type backupWriter struct {
	flags   backupFlags
	started time.Duration
	metrics *prometheus.Registry
	// former are the volumes that were taken from under it, the last at remounted. responses counts those from the
	// present one since it was due to check its head.
	former    []*volume
	remounted time.Duration
	responses int
	// readFrom says where it has last found an object of each chain.
	readFrom map[string]*volume
}

// report is what a member's metrics say.
type report struct {
	restorable, writer, failing bool
	revision                    proto.Revision
	age                         time.Duration
	incomplete                  bool
}

func (p *process) report() (r report) {
	if p.troupe == nil {
		return r
	}
	families, err := p.backupWriter.metrics.Gather()
	if err != nil {
		p.w.fail(reportRestores, "%s has no metrics: %v", p.Name, err)
	}
	values := map[string]float64{}
	for _, f := range families {
		values[strings.TrimPrefix(f.GetName(), "troupe_archive_")] = f.GetMetric()[0].GetGauge().GetValue()
	}
	return report{values["restorable"] == 1, values["writer"] == 1, values["failing"] == 1,
		proto.Revision(values["revision"]), time.Duration(values["age_seconds"] * float64(time.Second)),
		values["incomplete"] == 1}
}

func (p *process) noteResponse(v *volume) {
	if a := &p.backupWriter; v == p.w.volume(p.member) && p.w.now() > a.remounted+max(headCheckPause, 4*a.flags.flush) {
		a.responses++
	}
}

// audit replays the journal of a run after its last step, because a restore has goroutines of its own. It rebuilds
// each volume, so that every check sees the objects of its instant.
type audit struct {
	*world
	path string
	// at is the time of the journal's present entry.
	at     time.Duration
	copies map[*volume]*volumeCopy
}

type volumeCopy struct {
	storetest.Memory
	// chains is nil after a change.
	chains []*continuous.Chain
	// stored says when each object was created.
	stored map[string]time.Duration
}

// record adds to the journal.
func (w *world) record(step func(*audit)) {
	if b, now := w.backups, w.now(); b != nil {
		b.journal = append(b.journal, func(a *audit) {
			a.at = now
			step(a)
		})
	}
}

func (w *world) auditBackup(scratchDir string) {
	a := &audit{world: w, path: filepath.Join(scratchDir, "db"), copies: map[*volume]*volumeCopy{}}
	for _, step := range w.backups.journal {
		if step(a); w.failure != nil {
			w.failure.at = a.at
			return
		}
	}
}

func (a *audit) copyOf(v *volume) *volumeCopy {
	if a.copies[v] == nil {
		a.copies[v] = &volumeCopy{stored: map[string]time.Duration{}}
	}
	return a.copies[v]
}

func (a *audit) chainsOf(v *volume) []*continuous.Chain {
	c := a.copyOf(v)
	if c.chains == nil {
		c.chains, _ = continuous.Backup{Store: c}.Chains(context.Background()) // a store in memory does not fail
	}
	return c.chains
}

func (a *audit) replayer(v *volume, keys keySet) replay.Replayer {
	now := a.began.Add(a.at)
	return replay.Replayer{Backup: continuous.Backup{Store: a.copyOf(v), Identities: a.identities(keys)},
		OpenFile: openModel, Now: func() time.Time { return now }}
}

// indexAt returns the last entry that was applied at a true time.
func (w *world) indexAt(t time.Duration) proto.Index {
	return proto.Index(max(0, sort.Search(len(w.log), func(i int) bool { return w.log[i].time > t })-1))
}

func (w *world) revisionAt(t time.Duration) proto.Revision {
	return proto.Revision(w.log[w.indexAt(t)].revision)
}

func (p *process) noteCreated(v *volume, name string, data []byte) {
	p.w.record(func(a *audit) {
		c := a.copyOf(v)
		c.chains, c.stored[name] = nil, a.at
		_ = c.Create(context.Background(), name, data) // the volume has taken it
	})
	// The bytes of the payload count, not what the header says of them.
	lines := bytes.SplitN(data, []byte("\n"), 4)
	if len(lines) < 4 || len(lines[3]) == 0 {
		return
	}
	if !bytes.HasPrefix(lines[3], []byte(ageMagic)) {
		p.checkPlaintext(v, name)
	} else if _, known := v.encrypted[chainOf(name)]; !known && strings.Contains(name, "/log/") {
		p.w.note("chain encrypted", p.member)
		v.encrypted[chainOf(name)] = p.w.now()
	}
}

// checkPlaintext allows plaintext in a volume with an encrypted chain only from a member that was at work before that
// chain appeared, until it can have noticed. No segment may follow an encrypted one even then.
func (p *process) checkPlaintext(v *volume, name string) {
	w, a := p.w, &p.backupWriter
	if a.flags.keys != 0 {
		w.fail(staysEncrypted, "%s has keys, and has stored %s as plaintext", p.Name, name)
	}
	for _, chain := range slices.Sorted(maps.Keys(v.encrypted)) {
		appeared := max(v.encrypted[chain], a.remounted)
		follows := strings.HasPrefix(name, chain+"/log/") && !w.allowsException(strayObject, slices.Contains(v.strays, name))
		if follows || appeared < a.started || w.now() > appeared+plaintextNotice {
			w.fail(staysEncrypted, "%s has stored %s as plaintext, but chain %s is encrypted since %v", p.Name, name, chain,
				v.encrypted[chain])
		}
		w.countException(plaintextRace)
	}
}

// noteDeleted checks that a deletion leaves every state restorable that the longest retention keeps, and the newest.
func (p *process) noteDeleted(v *volume, name string) {
	expired, retentions := p.expiredUntil()
	p.w.record(func(a *audit) {
		before, c := a.restorable(v), a.copyOf(v)
		c.chains = nil
		_ = c.Delete(context.Background(), name) // a store in memory does not fail
		after, oldest := a.restorable(v), a.indexAt(expired)
		for i := range a.log {
			// The state at the cutoff counts only if the archive shows for how long it lasted.
			kept := i > int(oldest) || i == int(oldest) && before[i+1] || !slices.Contains(before[i+1:], true)
			if before[i] && !after[i] && kept {
				a.fail(pruningKeeps, "%s, with a retention of %s, has deleted %s, and so entry %d of %v", p.Name, retentions,
					name, i, a.log[i].time)
				return
			}
		}
		a.count["deletion checked"]++
	})
}

// restorable says for each index whether a span has it.
func (a *audit) restorable(v *volume) []bool {
	has := make([]bool, len(a.log)+1)
	for _, c := range a.ownChains(a.chainsOf(v)) {
		for _, s := range c.Spans {
			for i := s.From.Index; i <= s.To.Index; i++ {
				has[i] = true
			}
		}
	}
	return has
}

// monitor reads the metrics of a member and asks for a time, while the faults last.
func (w *world) monitor() {
	for ; w.faulty; w.sleep(w.upTo(4 * time.Second)) {
		w.sampleReport(w.anyProcess())
		w.sampleTime()
	}
}

// sampleReport checks what a member reports as restorable, with one of its keys.
func (w *world) sampleReport(p *process) {
	if p.dead || p.paused {
		return
	}
	r, volumes := p.report(), []*volume{w.volume(p.member)}
	w.checkIncomplete(p, r)
	if !r.restorable {
		w.count["report of nothing restorable"]++
		return
	}
	if p.backupWriter.responses < responsesToNotice {
		volumes = append(volumes, p.backupWriter.former...)
	}
	key := w.oneKeyOf(w.keysNamed(strings.Fields(p.troupe.BackupReport().KeysInForce)))
	w.record(func(a *audit) {
		var errs []error
		for i, v := range volumes {
			err := a.checkReport(r, v, key)
			if errs = append(errs, err); err == nil {
				if !a.allowsException(formerStore, i > 0) {
					a.count["report restored"]++
				}
				return
			}
		}
		a.fail(reportRestores, "%s reports %+v, but with key %b: %v", p.Name, r, key, errors.Join(errs...))
	})
}

// checkIncomplete lets a member report lost moments only once a store has been exchanged. Pruning is no loss, unless a
// wrong clock makes what it deletes look young.
func (w *world) checkIncomplete(p *process, r report) {
	switch b := w.backups; {
	case !r.incomplete:
	case b.exchanged:
		w.count["report of lost moments"]++
	case !w.allowsException(misleadingClock, w.now() >= b.firstWrongClock):
		w.fail(reportRestores, "%s reports lost moments, but only pruning has deleted any", p.Name)
	}
}

func (w *world) oneKeyOf(set keySet) keySet {
	for set != 0 {
		if key := keySet(1) << w.random.IntN(keyCount); set&key != 0 {
			return key
		}
	}
	return 0
}

func (a *audit) checkReport(r report, v *volume, key keySet) error {
	// The age of a segment that a member finds is known only from its writer's clock.
	had := a.revisionAt(a.at - r.age - continuous.ClockTolerance)
	if r.revision < had && !a.allowsException(misleadingClock, a.at >= a.backups.firstWrongClock) {
		return fmt.Errorf("the cluster had revision %d by then", had)
	}
	err := errors.New("there is no chain")
	for _, h := range continuous.Timelines(a.ownChains(a.chainsOf(v))) {
		var got continuous.RestorePoint
		got, err = a.restoreExactly(a.replayer(v, key), h, replay.Target{Revision: r.revision}, a.path)
		if err == nil && got.Revision != r.revision {
			return fmt.Errorf("the restore has %v", got)
		} else if err == nil {
			break
		}
	}
	return err
}

// awaitHealthyBackup waits until the metrics of all members are healthy, and name the present revision.
func (w *world) awaitHealthyBackup() {
	var blocker string
	healthy := func() bool {
		for _, m := range w.membership().Members {
			p := w.members[m.ID-1].process
			if r := p.report(); p.dead || !r.restorable || r.failing || int64(r.revision) != w.head().revision ||
				r.age > 3*p.backupWriter.flags.flush {
				blocker = fmt.Sprintf("%s reports %+v at revision %d", p.Name, r, w.head().revision)
				return false
			}
		}
		return true
	}
	for end := w.now() + 2*time.Minute; !healthy(); w.sleep(500 * time.Millisecond) {
		if w.now() > end {
			w.fail(backupRecovers, "after two minutes, %s%s", blocker, w.describe())
			w.suspend()
		}
	}
}

// checkBackupRecovery runs after the faults have ended. "Latest" must then need no flag but a key of the members.
func (w *world) checkBackupRecovery() {
	w.awaitHealthyBackup()
	w.workCalmly()
	for _, m := range w.membership().Members {
		w.sampleReport(w.members[m.ID-1].process)
	}
	w.sampleTime()
	v, key, want := w.backup.shared, w.oneKeyOf(w.leader().flags.keys), proto.Revision(w.head().revision)
	w.record(func(a *audit) {
		got, err := a.restoreExactly(a.replayer(v, key), a.chainsOf(v), replay.Target{}, a.path)
		// Only clocks tell whether a restored cluster began after the old one had ended, or ran beside it.
		if own := a.ownChains(a.chainsOf(v)); err != nil && strings.Contains(err.Error(), "different histories") &&
			a.allowsException(timelinesUnordered, a.beganUnderWrongClock(own)) {
			got, err = a.restoreExactly(a.replayer(v, key), own, replay.Target{}, a.path)
		}
		if err != nil || got.Revision != want {
			a.fail(backupRecovers, "the latest moment is %v, want revision %d: %v", got, want, err)
		}
	})
}

// beganUnderWrongClock reports whether the chains' origin is dated before its entry was applied.
func (a *audit) beganUnderWrongClock(h continuous.Timeline) bool {
	at := h.Origin().At
	return at.Time.Before(a.began.Add(a.log[at.Index].time - continuous.ClockTolerance))
}
