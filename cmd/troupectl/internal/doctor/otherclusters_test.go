package doctor

import (
	"strings"
	"testing"
)

func TestDiagnose_ReportsWhatAStartWouldRefuse(t *testing.T) {
	for page, want := range map[string]string{
		`troupe_rival_cluster{cluster_id="ab"} 1`: "cluster ab has a quorum of its own, and also lists m1",
		"troupe_peer_ca_unused 1":                 "without a certificate: m1",
		"troupe_peer_ca_unused 0":                 "",
	} {
		parsed, err := parseMetrics([]byte(page + "\n"))
		if err != nil {
			t.Fatal(err)
		}
		m1 := &member{Name: "m1", metrics: parsed}
		j := &diagnosis{members: []*member{m1}}
		j.otherClusters()
		j.unusedPeerCA()
		found := j.report.Findings
		if (len(found) == 1) != (want != "") || want != "" && !strings.Contains(found[0].Problem, want) {
			t.Errorf("%s: %+v", page, found)
		}
	}
}
