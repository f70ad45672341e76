package config

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/proto"
)

func TestProtectionInfo_ShowsNoPathOrKey(t *testing.T) {
	const key = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
	backupWriter := LearnerConfig{Role: proto.LearnerReadOnly}
	for want, c := range map[string]Config{
		"audit-log=off backup-url=off":                     {},
		"audit-log=on backup-encrypt-to=off backup-url=on": {AuditLog: "/a", Archive: ContinuousBackupConfig{URL: "/b"}},
		"audit-log=off backup-encrypt-to=keys cf7e5682": {
			Learner: backupWriter, Archive: ContinuousBackupConfig{URL: "/b", EncryptTo: key},
		},
	} {
		registry := prometheus.NewRegistry()
		registry.MustRegister(ProtectionInfo(&c))
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, m := range families[0].GetMetric() {
			got = append(got, m.GetLabel()[0].GetValue()+"="+m.GetLabel()[1].GetValue())
		}
		if strings.Join(got, " ") != want {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}
