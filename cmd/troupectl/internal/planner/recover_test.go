package planner

import (
	"strings"
	"testing"
)

// withoutQuorum returns the facts of m1 on h1, after the hosts of m2 and m3 were lost and those members revoked.
func withoutQuorum() World {
	w := healthy(func(t *trial) {
		t.revoke(t.dir.members[2])
		t.revoke(t.dir.members[1])
	})
	w.Cluster = Cluster{}
	w.Hosts[0].Responds, w.Hosts[0].Ready = true, false
	for i, h := range w.Hosts[1:] {
		w.Hosts[i+1] = Host{Address: h.Address, Entry: h.Entry}
	}
	return w
}

func TestRecover_BeginsOnlyIfTheQuorumIsLostForGood(t *testing.T) {
	stopped := func(w *World) {
		w.Hosts[1] = healthy(func(*trial) {}).Hosts[1]
		w.Hosts[1].Want, w.Hosts[1].Unit, w.Hosts[1].Ready = Member{}, Stopped, false
	}
	unlisted := func(w *World) {
		w.Hosts[0].Unit, w.Hosts[0].Responds = Stopped, false
		for i := range w.Hosts {
			w.Hosts[i].Entry = MemberEntry{}
		}
	}
	for name, c := range map[string]struct {
		change  func(*World)
		refusal string
	}{
		"two hosts are lost":      {func(*World) {}, ""},
		"the survivor is stopped": {unlisted, ""},
		"its files have vanished": {func(w *World) { w.Hosts[0].Data = false }, ""},
		"a revoked member fails":  {func(w *World) { stopped(w); w.Hosts[1].Retrying = true }, ""},

		"a quorum":                 {func(w *World) { w.Cluster.Quorum = true }, "has a quorum"},
		"a stopped voter":          {stopped, "Start those"},
		"two stopped voters":       {func(w *World) { stopped(w); unlisted(w) }, "Start those"},
		"a revoked voter responds": {func(w *World) { w.Hosts[1].Responds = true }, "majority of the 3 voters"},
		"a silent voter":           {func(w *World) { w.Hosts[1].Want.Name = "m2" }, "neither reachable nor revoked"},
		"an unknown voter":         {func(w *World) { w.Directory.Revoked = nil }, "neither lists nor revokes"},
		"a silent survivor":        {func(w *World) { w.Hosts[0].Responds = false }, "does not answer this machine"},
		"a wal-dir":                {func(w *World) { w.Hosts[0].Want.Settings["wal-dir"] = `"/wal"` }, "cannot run now"},
	} {
		w := withoutQuorum()
		c.change(&w)
		r, problems := w.Recover()
		if text := strings.Join(problems, "\n"); (text == "") != (c.refusal == "") || !strings.Contains(text, c.refusal) {
			t.Errorf("%s: want %q, got %q", name, c.refusal, text)
		} else if text == "" && (len(r.Survivors) != 1 || r.Voters != 3 || strings.Join(r.Lost, ",") != "m2,m3") {
			t.Errorf("%s: %d survivors of %d voters, and %q lost", name, len(r.Survivors), r.Voters, r.Lost)
		}
	}
}

func TestResumesRecovery_NotIfTheOldClusterMayHaveRunSince(t *testing.T) {
	released := func(w *World) {
		w.Directory.Record.Restores[0].Phase, w.Directory.Record.Restores[0].Members = Released, w.members()
	}
	for name, c := range map[string]struct {
		change  func(*World)
		resumes bool
	}{
		"the survivor is still stopped": {func(*World) {}, true},
		"it has been started":           {func(w *World) { w.Hosts[0].Unit = Starting }, false},
		"it has a later revision":       {func(w *World) { w.Hosts[0].Revision = 6 }, false},
		"its data is being replaced":    {func(w *World) { w.Hosts[0].Revision, w.Hosts[0].Restore.Token = 6, "r" }, true},
		"the restore has finished":      {func(w *World) { w.Directory.Record.Restores[0].Phase = Finished }, false},
		"only the start is left":        {released, true},
		"data was lost after the start": {func(w *World) { released(w); w.Hosts[0].Data = false }, false},
		"another file was restored":     {func(w *World) { w.Flags.Restore.File = "other" }, false},
	} {
		w := withoutQuorum()
		w.Flags = Flags{Restore: Restore{File: "f"}, Revision: 5}
		w.Directory.Record.Restores = []Restore{{File: "f", Token: "r", Phase: Begun}}
		w.Hosts[0].Unit, w.Hosts[0].Enabled, w.Hosts[0].Revision = Stopped, false, 5
		if c.change(&w); w.ResumesRecovery() != c.resumes {
			t.Errorf("%s: want %v", name, c.resumes)
		}
	}
}
