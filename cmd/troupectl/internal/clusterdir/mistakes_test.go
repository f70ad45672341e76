package clusterdir

import (
	"os"
	"strings"
	"testing"
	"time"
)

// mistakesWith returns the mistakes of the member a, after one settings file was written.
func mistakesWith(t *testing.T, file, text string) string {
	t.Helper()
	d := wholeDir(t, t.TempDir(), "a=a")
	must(t, os.WriteFile(d.file(file), []byte(text), secretMode))
	must(t, d.readSettings(d.Members))
	return strings.Join(described(t, d).Hosts[0].Want.Mistakes, "\n")
}

func TestDescribe_FindsMistakesInTheSettings(t *testing.T) {
	const shared, own = "settings.yaml", "settings-a.yaml"
	for _, c := range []struct{ file, text, want string }{
		{shared, "auto-compaction-mode: revision", "the duration 1h"}, // the default retention
		{own, "auto-compaction-mode: revision\nauto-compaction-retention: 30m", "the duration 30m"},
		{shared, "auto-compaction-mode: revision\nauto-compaction-retention: 1000", ""},
		{shared, "auto-compaction-mode: revision\nauto-compaction-retention: \"0\"", ""},
		{shared, "auto-compaction-mode: revision\nauto-compaction-retention: null", ""},
		{shared, "auto-compaction-mode: periodic", ""},
		{shared, "quota-backend-bytes: 8GB", "whole number of bytes"},
		{shared, `quota-backend-bytes: " 08000000000"`, ""},
		{shared, "backup-url: /b\n---\nbackup-encrypt-to: age1x", "would be dropped"},
		{shared, "---\nbackup-url: /b\n", ""},
		{shared, "backup-keep: 1.000", "as 1;"},
		{own, "auto-defrag-percent: 050", "as 40;"},
		{own, "client-crl-file: /etc/company.crl", "no effect at the top level"},
		{own, "client-crl-file: /etc/troupe/client.crl\nclient-transport-security: {cert-file: /c}", ""},
		{shared, "allowed-cn: app", "no effect at the top level"},
		{own, " \n", "settings-a.yaml is empty"},
		{own, "# none\n", ""},
		{own, "tls-min-version: TLS1.3", ""},
		{own, "client-transport-security: {cert-file: /c}", "lacks client-crl-file"},
		{own, "peer-transport-security: {cert-file: /c, peer-crl-file: ''}", "lacks peer-crl-file"},
		{own, "client-transport-security: {cert-file: /c, client-crl-file: null}", ""},
		{own, "client-transport-security: {cert-file: /c, Client-CRL-File: /etc/troupe/client.crl}", ""},
	} {
		if got := mistakesWith(t, c.file, c.text); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%q in %s: got %q, want %q", c.text, c.file, got, c.want)
		}
	}
}

func TestCreate_RefusesARetentionThatNeverCompacts(t *testing.T) {
	settings, err := ParseSettings([]string{"auto-compaction-mode=revision"})
	must(t, err)
	path := t.TempDir()
	c := Cluster{Members: []Member{{Name: "a", Host: "a", ClientPort: 1, PeerPort: 2}}}
	_, err = Create(path, c, Setup{Settings: settings}, time.Now(), 1)
	wantError(t, err, "number of revisions")
	if left, _ := os.ReadDir(path); len(left) > 0 {
		t.Errorf("init has left %v", left)
	}
}
