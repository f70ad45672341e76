package planner

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// healthy returns the facts of m1 to m3 on h1 to h3, after a change of the directory that has not been applied.
func healthy(change func(*trial)) World {
	t := &trial{site: &site{dir: &directory{issued: map[string]bool{}, settings: Settings{}}}}
	for i, address := range []string{"h1", "h2", "h3"} {
		t.addMember(fmt.Sprint("m", i+1), address)
	}
	before := t.dir.describe().Assumed()
	change(t)
	w := t.dir.describe()
	w.Cluster = before.Cluster
	for i, h := range w.Hosts {
		w.Hosts[i] = Host{Address: h.Address, Want: h.Want, Access: Locked, Version: AnyVersion}
	}
	for _, h := range before.Hosts {
		h.Want = w.Host(h.Address).Want
		w.Hosts = append(w.where(func(o Host) bool { return o.Address != h.Address }), h)
	}
	return w
}

// outcome returns the plan's steps, such as "start h1", and its problems.
func outcome(w World) (steps []string, problems string) {
	groups, last := Plan(w)
	for _, s := range slices.Concat(groups...) {
		steps = append(steps, string(s.Kind)+" "+s.Address)
	}
	return steps, strings.Join(last.Problems, "\n")
}

// The successor on h4 first gets the name m3, and then another.
func TestPlan_AddsAMemberAtAnAddressOfTheOneThatWaitsForIt(t *testing.T) {
	steps, problems := outcome(healthy(func(t *trial) {
		t.revoke(t.dir.members[2])
		t.addMember("m3", "h4")
		t.revoke(t.dir.members[2])
		t.addMember("m4", "h4")
	}))
	if !slices.Contains(steps, "add h4") || !slices.Contains(steps, "remove h3") || problems != "" {
		t.Errorf("%q\n%s", steps, problems)
	}
}

func TestPlan_StartsNobodyBesideAStoppedMemberWithForceNewCluster(t *testing.T) {
	w := healthy(func(*trial) {})
	w.Cluster = Cluster{}
	for i := range w.Hosts {
		w.Hosts[i].Entry = MemberEntry{}
		w.Hosts[i].Unit = Stopped
	}
	w.Hosts[0].Config.Settings["force-new-cluster"] = "true"
	if steps, problems := outcome(w); len(steps) > 0 || !strings.Contains(problems, "starts no member") {
		t.Errorf("%q\n%s", steps, problems)
	}
	delete(w.Hosts[0].Config.Settings, "force-new-cluster")
	if steps, _ := outcome(w); !slices.Contains(steps, "start h1") {
		t.Errorf("without the line: %q", steps)
	}
}

func TestPlan_LowersNoQuotaToTheSizeOfTheData(t *testing.T) {
	const key = "quota-backend-bytes"
	for _, c := range []struct {
		from, to string
		size     int64
		refused  bool
	}{
		{"", "8", 20480, true}, {"8000000000", "", 3 << 30, true}, {"-1", "0", 3 << 30, true},
		{"", "1000000", 20480, false}, {"8000000000", "", 1 << 30, false}, {"8", "-1", 20480, false},
		{"8", "9", 20480, false}, {"", `" 08"`, 20480, true}, {`"8"`, "9", 20480, false},
	} {
		w := healthy(func(*trial) {})
		w.Flags.Overwrite = true
		w.Cluster.Size = c.size
		for _, h := range w.Hosts {
			h.Config.Settings[key], h.Want.Settings[key] = c.from, c.to
			maps.DeleteFunc(h.Want.Settings, func(_, value string) bool { return value == "" })
		}
		steps, problems := outcome(w)
		if slices.Contains(steps, "restart h1") == c.refused || strings.Contains(problems, key) != c.refused {
			t.Errorf("%+v: %q\n%s", c, steps, problems)
		}
	}
}

func TestPlan_NamesARemedyThatKeepsWhatTheHostsHave(t *testing.T) {
	for remedy, edit := range map[string]func(*Host){
		"ca/cluster.json": func(h *Host) { h.Config.Settings["initial-cluster-token"] = `"restored"` },
		"its data aside": func(h *Host) {
			h.Config.Settings["initial-cluster-token"] = `"other"`
			h.Files[PeerKey] = File{Digest: "other"}
		},
		"top of the directory": func(h *Host) {
			h.Want.Files[BucketKeys], h.Files[BucketKeys] = File{Digest: "old"}, File{Digest: "new"}
		},
	} {
		w := healthy(func(*trial) {})
		edit(&w.Hosts[0])
		if steps, problems := outcome(w); len(steps) > 0 || !strings.Contains(problems, remedy) {
			t.Errorf("want %q, got %q\n%s", remedy, steps, problems)
		}
	}
}

func TestPlan_AddsNoMemberWhoseQuotaTheDataExceeds(t *testing.T) {
	for address, change := range map[string]func(*trial){
		"h4": func(t *trial) { t.addMember("m4", "h4") },
		"h3": func(t *trial) { t.revoke(t.dir.members[2]); t.addMember("m3", "h3") },
	} {
		for limit, refused := range map[string]bool{"20480": true, "20481": false} {
			w := healthy(change)
			w.Flags.Overwrite = true
			w.Cluster.Size = 20480
			w.Host(address).Want.Settings["quota-backend-bytes"] = limit
			steps, problems := outcome(w)
			if slices.Contains(steps, "add "+address) == refused || strings.Contains(problems, "quota") != refused {
				t.Errorf("%s with a quota of %s: %q\n%s", address, limit, steps, problems)
			}
		}
	}
}

func TestPlan_DeliversARevocationDespiteAMistakeInTheSettings(t *testing.T) {
	w := healthy(func(t *trial) {
		t.dir.clientSerials = []string{"leaked"}
		t.dir.settings["log-level"] = "1"
	})
	w.Hosts[0].Want.Mistakes = []string{"correct log-level"}
	steps, problems := outcome(w)
	if strings.Join(steps, ",") != "deliver h1,deliver h2,deliver h3" || !strings.Contains(problems, "log-level") {
		t.Errorf("%q\n%s", steps, problems)
	}
}
