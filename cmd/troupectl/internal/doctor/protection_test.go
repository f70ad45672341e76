package doctor

import (
	"strings"
	"testing"
)

func TestDiagnose_NamesMembersThatDifferInTheirProtection(t *testing.T) {
	f := cluster(t, 3, 3)
	const list = `troupe_protection_info{flag="client-crl-file",value="`
	f.members[0].publish(t, list+`1 with hash ab"} 1`)
	f.members[1].publish(t, list+`1 with hash ab"} 1`)
	if r := diagnose(f, testLimits); len(r.Findings) > 0 {
		t.Errorf("beside a member that publishes nothing:\n%s", text(r))
	}
	f.members[2].publish(t, list+`none"} 1`)
	found := diagnose(f, testLimits).Findings
	if len(found) != 1 || !strings.HasSuffix(found[0].Problem, "--client-crl-file: 1 with hash ab on m0, m1; none on m2") {
		t.Errorf("got %+v", found)
	}
}

func TestDiagnose_NamesMembersThatLackTheGivenRevocationList(t *testing.T) {
	f := cluster(t, 3, 3)
	f.revocationLists = []revocationList{{"client-crl-file", "client.crl", "1 with hash ab"}}
	f.members[0].publish(t, `troupe_protection_info{flag="client-crl-file",value="none"} 1`)
	f.members[1].publish(t, `troupe_protection_info{flag="client-crl-file",value="none"} 1`)
	found := diagnose(f, testLimits).Findings
	if len(found) != 1 || found[0].Problem != "client.crl is not reported as the --client-crl-file of m0, m1, m2" {
		t.Errorf("got %+v", found)
	}
}

func TestDiagnose_NamesOverriddenSettingsWithTheirRemedy(t *testing.T) {
	for series, want := range map[string][]string{
		`troupe_setting_overridden{flag="backup-retention",members="m2"} 1`: {
			"its --backup-retention is not in force, because of the setting of m2", "troupectl member remove"},
		`troupe_setting_overridden{flag="backup-encrypt-to",members=""} 1`: {"earlier keys stay", "another directory"},
		`troupe_setting_overridden{flag="client-crl-file",members=""} 1`:   {"lacks revocations", "newest full list"},
		`troupe_tls_unshared_revocations{reason="too-long"} 200001`:        {"m0 does not share 200001 revocations"},
	} {
		f := cluster(t, 3, 3)
		f.members[0].publish(t, series)
		got := strings.Join(strings.Fields(text(diagnose(f, testLimits))), " ")
		for _, part := range want {
			if !strings.Contains(got, part) {
				t.Errorf("%s: the report lacks %q:\n%s", series, part, got)
			}
		}
	}
}
