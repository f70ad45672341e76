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
