package autobootstrap

import (
	"strings"
	"testing"

	"troupe/proto"
)

func TestAssess_AResponseCountsOnlyFromTheMemberThatWasMeant(t *testing.T) {
	self := listing(1, 1, 2)
	for _, c := range []struct {
		asked, name, url string
		want             Conclusion
	}{
		{"u2", "m2", "u2", Enroll},
		{"u2", "m2", "elsewhere", Wait},
		{"u2", "other", "u2", Wait},
		{"u1", "m2", "u2", Wait},
		{"u1", "m1", "u1", Refuse},
	} {
		response := &Response{ID: 9, Name: c.name, Stage: Running, Leader: 9,
			Members: []proto.Member{{ID: 9, PeerURLs: []string{c.url}}}}
		if got := Assess(&self, []Reply{{URL: c.asked, Response: response}}); got.Conclusion != c.want {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

func TestNewestBackup(t *testing.T) {
	backup := func(target, cluster string, index proto.Index, fault string) *Backup {
		return &Backup{Target: target, Cluster: cluster, Index: index, Chain: cluster + "-0001", Fault: fault}
	}
	a5 := backup(Latest, "a", 5, "")
	for name, c := range map[string]struct {
		m1, m2 *Backup
		want   string
	}{
		"shared":              {a5, a5, "from m1"},
		"further":             {a5, backup(Latest, "a", 6, ""), "from m2"},
		"only one archives":   {&Backup{}, a5, "from m2"},
		"only one has a flag": {backup("", "a", 5, ""), a5, "from m2"},
		"damage behind":       {backup(Latest, "a", 5, "no base"), a5, "from m2"},
		"damage ahead":        {a5, backup(Latest, "a", 6, "no base"), "--initial-restore-chain=a-0001"},
		"unreadable":          {a5, backup(Latest, "", 0, "away"), "m2 may hold their newest data, but away"},
		"two clusters":        {a5, backup(Latest, "b", 9, ""), "--initial-restore-chain=b-0001"},
		"not looked":          {a5, nil, "waiting for m2"},
		"different flags":     {a5, backup("3", "a", 5, ""), "the same --initial-restore flags"},
		"chosen":              {backup("3", "", 0, "away"), backup("3", "a", 5, ""), "from m2"},
		"nothing to restore":  {&Backup{}, &Backup{Target: Latest}, "holds nothing for --initial-restore"},
	} {
		newest, got := newestBackup([]*Response{
			{Identity: listing(1, 1, 2), Backup: c.m1}, {Identity: listing(2, 2, 2), Backup: c.m2},
		})
		if newest != nil {
			got = "from " + newest.Name
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestAssess_SaysWhenNobodyHasReceivedTheRestoredData(t *testing.T) {
	self := listing(1, 1, 2)
	got := Assess(&self, []Reply{{URL: "u2", Response: &Response{Identity: listing(2, 2, 2), Stage: Running}}})
	if got.Conclusion != Wait || !strings.Contains(got.Reason, "to restore again") {
		t.Errorf("got %+v", got)
	}
}
