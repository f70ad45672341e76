package clustersim

import (
	"testing"
)

// settingsPlan gives random members new or outdated backup keys, retentions and revocation lists.
var settingsPlan = backupPlan{name: "backup with outdated settings", faults: []backupFault{
	(*world).changeAllKeys, (*world).changeKeys, (*world).changeIntervals, (*world).changeKeysOfSome,
	(*world).revertFlags, (*world).issueList, (*world).issueList, (*world).revertList,
}}

var settingsSuite = suite{simulate: simulateSettings, seeds: 24, coverage: []string{
	"keys replaced by a majority", "retired keys held back", "retired keys taken back by all",
	"object encrypted to other keys than its writer's", "deletion checked", "retention shorter than another member's",
	"revocation shared", "revocation taken back", "outdated list", "list from an old copy of the CA",
	"restore from before a key change",
}}

func TestSettings(t *testing.T) { settingsSuite.run(t) }

func simulateSettings(t *testing.T, seed uint64, bug mutation) *world {
	w := newWorld(t, seed, 0x5e, bug)
	size := 3 + 2*w.random.IntN(2)
	if seed%3 == 0 {
		size, w.restoredSize = 3, size
	}
	w.configureBackup(seed)
	w.planBackupRun(settingsPlan)
	w.backups.flags.keys = w.drawKeys()
	w.backups.authority = newAuthority(t.TempDir())
	return w.playCluster(t, size)
}

// changeKeysOfSome gives new keys to a minority or a majority, as a rollout that is interrupted.
func (w *world) changeKeysOfSome(*process) {
	keys := w.drawKeys()
	for _, p := range w.processes() {
		if !w.oneIn(3) {
			p.flags.keys = keys
			w.restart(p.member.process)
			w.sleep(w.upTo(w.cfg.Election))
		}
	}
}

// revertFlags restarts some members with the flags of the cluster's first day.
func (w *world) revertFlags(*process) {
	for _, p := range w.processes() {
		if !w.oneIn(3) {
			p.flags = w.backups.flags
			w.restart(p)
		}
	}
}

// changeSettingsAtRestore models a snapshot from before a key change: most of the restored members have newer keys than
// its database. All of them have the first revocation list, which is empty.
func (w *world) changeSettingsAtRestore() {
	if w.backups == nil || w.backups.authority == nil {
		return
	}
	w.count["restore from before a key change"]++
	keys := w.drawKeys()
	for _, m := range w.members {
		if m.list = 0; !w.oneIn(3) {
			m.flags.keys = keys
		}
	}
}
