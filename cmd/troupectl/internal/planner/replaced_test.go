package planner

import (
	"slices"
	"strings"
	"testing"
)

// allStopped returns the facts of three members of one cluster that somebody has stopped.
func allStopped(change func(*trial)) World {
	w := changed(change)
	w.Cluster = Cluster{}
	w.Hosts = w.where(Host.wanted)
	for i := range w.Hosts {
		stopped(&w.Hosts[i])
		w.Hosts[i].Entry = MemberEntry{}
		w.Hosts[i].Timeline = Timeline{Cluster: 7, Member: uint64(w.Hosts[i].Address[1] - '0')}
	}
	return w
}

func TestPlan_StartsNoClusterThatMayHaveBeenReplaced(t *testing.T) {
	silent := func(h *Host) { h.Access, h.Fault, h.Machine = Unreachable, "no route", Machine{} }
	for problem, recover := range map[string]func(*Host){
		"different clusters":        func(h *Host) { h.Timeline.Cluster = 8 },
		"left behind":               func(h *Host) { h.Timeline.ForcedOut = []uint64{2, 3} },
		"ssh h2 sudo systemctl sta": silent,
		"lacks its data":            func(h *Host) { h.Data, h.Timeline = false, Timeline{} },
	} {
		w := allStopped(func(t *trial) { t.dir.clientSerials = []string{"leaked"} })
		w.edit("h1", recover)
		expectPlan(t, w, []string{"deliver h2"}, []string{"start"}, problem)
	}

	w := allStopped(func(*trial) {})
	w.edit("h3", func(h *Host) { h.Timeline = Timeline{} }) // a damaged WAL
	expectPlan(t, w, []string{"start h1", "start h2", "start h3"}, nil, "")

	w.edit("h1", silent)
	w.edit("h2", func(h *Host) { h.Retrying = true })
	expectPlan(t, w, []string{"start h2"}, nil, "no route")

	w = allStopped(func(t *trial) { t.revoke(t.dir.members[2]); t.revoke(t.dir.members[1]) })
	w.edit("h1", func(h *Host) { h.Timeline.ForcedOut = []uint64{2, 3} })
	expectPlan(t, w, []string{"start h1"}, nil, "")
}

func TestPlan_RestoresNoPartOfACluster(t *testing.T) {
	w := allStopped(func(t *trial) { t.revoke(t.dir.members[2]) })
	w.Flags.Restore = Restore{File: "a.db", Token: "new", Start: 1}
	expectPlan(t, w, []string{"swap h1"}, nil, "")
	w.edit("h1", func(h *Host) { h.Config.Members += ",m9=" + peerURL("h9") })
	expectPlan(t, w, nil, []string{""}, "m9")
}

func TestNext_DoesNotWaitForAQuorumOfRevokedMembers(t *testing.T) {
	for lost, waits := range map[int]bool{1: true, 2: false} {
		w := changed(func(t *trial) {
			for range lost {
				t.revoke(t.dir.members[1])
			}
		})
		w.Cluster.Quorum = false
		for i, h := range w.Hosts {
			if !h.wanted() {
				w.Hosts[i] = Host{Address: h.Address, Entry: h.Entry}
			}
		}
		d := Next(w)
		if (d.Waiting != "") != waits || strings.Contains(strings.Join(d.Problems, ""), "--recover") == waits {
			t.Errorf("with %d lost: %+v", lost, d)
		}
	}
}

func TestPlan_TurnsUsersOnOnlyInTheFirstClusterOfADirectory(t *testing.T) {
	restore := Restore{File: "etcd.db", Token: "new", Start: 1, EnableUsers: true}
	w := unfounded()
	w.Flags.Restore = restore
	expectPlan(t, w, []string{"enable-users "}, nil, "")

	groups, _ := Plan(w)
	for _, steps := range groups[:slices.IndexFunc(groups, func(s []Step) bool { return s[0].Kind == EnableUsers })] {
		w.Directory.Record = w.Remember(Decision{Steps: steps})
		for _, s := range steps {
			w = s.After(w)
		}
		interrupted := w
		interrupted.Flags.Restore = restore
		expectPlan(t, interrupted, []string{"enable-users "}, nil, "")
	}

	w = changed(func(*trial) {})
	w.Cluster.Users = false
	w.Flags.Restore = restore
	expectPlan(t, w, []string{"swap h1"}, []string{"enable-users"}, "")
}

func TestPlan_ResumesARestoreOnlyWithTheSameUsers(t *testing.T) {
	w := allStopped(func(*trial) {})
	w.Flags.Restore = Restore{File: "a.db", Token: "new", Start: 1 << 40, Users: "latest", UsersDigest: "then"}
	w.Directory.Record = w.Remember(Next(w))
	expectPlan(t, w, []string{"swap h1"}, []string{"begin"}, "")
	w.Flags.Restore = Restore{File: "a.db", Token: "newer", Start: 1 << 40}
	if begun := w.BegunRestore(); begun.Users != "latest" || begun.UsersDigest != "then" {
		t.Errorf("the record has %+v", begun)
	}
	expectPlan(t, w, []string{"begin-restore "}, nil, "")
}
