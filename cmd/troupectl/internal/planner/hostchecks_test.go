package planner

import (
	"slices"
	"strings"
	"testing"
)

// expectPlan requires that the plan has the steps of want, none that begins with a text of never, and the problem.
func expectPlan(t *testing.T, w World, want, never []string, problem string) {
	t.Helper()
	steps, problems := outcome(w)
	right := (problem == "") == (problems == "") && strings.Contains(problems, problem)
	for _, step := range want {
		right = right && slices.Contains(steps, step)
	}
	for _, prefix := range never {
		right = right && !slices.ContainsFunc(steps, func(step string) bool { return strings.HasPrefix(step, prefix) })
	}
	if !right {
		t.Errorf("want %q, no %q, and the problem %q; got %q\n%s", want, never, problem, steps, problems)
	}
}

// changed is healthy, with a record of the hosts' present settings.
func changed(change func(*trial)) World {
	w := healthy(change)
	for i, h := range w.Hosts {
		w.Hosts[i].Responds = h.Ready
		w.Directory.Record = w.Directory.Record.Know(h.Address, h.Config.Settings.Digest())
	}
	return w
}

func (w World) edit(address string, change func(*Host)) {
	change(&w.Hosts[slices.IndexFunc(w.Hosts, func(h Host) bool { return h.Address == address })])
}

func stopped(h *Host) { h.Unit, h.Ready, h.Responds = Stopped, false, false }

func unfounded() World {
	t := newTrial(1, 3)
	t.dir.settings[backupURL] = `"/backup"`
	t.initialize(3)
	w, _ := t.observe(t.flags)
	return w
}

func TestPlan_ChangesNoHostBeforeABootstrapIfOneIsUnfit(t *testing.T) {
	for _, checks := range []Checks{{Unit: "fault"}, {Ports: "fault"}, {Settings: "fault"}, {Backup: "fault"}} {
		w := unfounded()
		w.Hosts[2].Checks = checks
		expectPlan(t, w, nil, []string{""}, "fault")
	}
}

func TestPlan_TestsTheBackupBetweenTheInstallationAndTheSettings(t *testing.T) {
	w := unfounded()
	w.Hosts[0].Checks.BackupPending = true
	steps, problems := outcome(w)
	if want := []string{"install h3", "test-backup ", "prepare h1"}; !slices.Equal(steps[2:5], want) || problems != "" {
		t.Errorf("%q\n%s", steps, problems)
	}
}

func TestPlan_HoldsBackOnlyRestartsForAnotherUnit(t *testing.T) {
	w := changed(func(t *trial) {
		t.dir.clientSerials = []string{"leaked"}
		t.dir.settings["log-level"] = "1"
	})
	w.edit("h1", func(h *Host) { h.Checks.Unit = "another program" })
	w.edit("h2", stopped)
	expectPlan(t, w, []string{"deliver h1", "start h2"}, []string{"restart"}, "another program")

	w = changed(func(*trial) {})
	w.edit("h1", func(h *Host) { stopped(h); h.Checks.Unit = "another program" })
	expectPlan(t, w, nil, []string{"start"}, "another program")
}

func TestPlan_DeliversARevocationIfTwoAddressesAreOneMachine(t *testing.T) {
	w := changed(func(t *trial) {
		t.dir.clientSerials = []string{"leaked"}
		t.revoke(t.dir.members[2])
		t.addMember("m4", "h4")
	})
	w.edit("h3", func(h *Host) { h.Access, h.Fault, h.Machine = Duplicate, "one machine", Machine{} })
	expectPlan(t, w, []string{"deliver h1"}, []string{"add", "stop", "remove"}, "one machine")
}

func TestPlan_HoldsBackOnlyTheMoveOfAFailingBackup(t *testing.T) {
	for _, fail := range []func(*Host){
		func(h *Host) { h.Backup = BackupMissing },
		func(h *Host) { h.Checks.Backup = "the backup's directory is not shared" },
	} {
		w := changed(func(t *trial) {
			t.dir.settings[backupURL] = `"/new"`
			t.revoke(t.dir.members[2])
			t.addMember("m3", "h4")
		})
		w.edit("h4", fail)
		w.edit("h2", stopped)
		want := []string{"start h2", "remove h3", "add h4", "start h4"}
		expectPlan(t, w, want, []string{"restart"}, "the backup's directory")

		w.Flags.Restore = Restore{File: "a.db", Token: "new", Start: 1}
		expectPlan(t, w, []string{"swap h4", "start h4"}, nil, "the backup's directory")
	}
}

func TestPlan_KeepsTheBucketsKeysIfTheNewOnesAreWrong(t *testing.T) {
	w := changed(func(*trial) {})
	w.Hosts[0].Want.Files[BucketKeys] = File{Digest: "wrong"}
	expectPlan(t, w, []string{"deliver " + w.Hosts[0].Address}, nil, "")
	w.Directory.WrongKeys = "refuses the keys"
	expectPlan(t, w, nil, []string{"deliver"}, "refuses the keys")
}

func TestPlan_RemovesAFormerDropInAfterTheRestart(t *testing.T) {
	w := changed(func(t *trial) { t.dir.settings[backupURL] = `"/new"` })
	w.edit("h1", func(h *Host) { h.Checks = Checks{UnusedDropIns: []string{"backup.conf"}, BackupPending: true} })
	steps, problems := outcome(w)
	want := []string{"test-backup ", "restart h1", "remove-drop-in h1"}
	if !slices.Equal(steps[:3], want) || problems != "" {
		t.Errorf("%q\n%s", steps, problems)
	}
	w.edit("h2", func(h *Host) { h.Backup = BackupMissing })
	expectPlan(t, w, nil, []string{"remove-drop-in"}, "is missing")
}

// The operator has removed the unit of the tar archive, whose program still runs.
func TestPlan_InstallsThePackageBeforeItEnablesItsUnit(t *testing.T) {
	w := changed(func(*trial) {})
	w.Flags.Package = AnyVersion
	w.edit("h1", func(h *Host) { h.Version, h.Replaced, h.Enabled = "", AnyVersion, false })
	expectPlan(t, w, []string{"restart h1"}, []string{"start"}, "")
}
