package clusterdir

import (
	"os"
	"strings"
	"testing"

	"troupe/cmd/troupectl/internal/planner"
)

func TestFollowBackup_ChangesOnlyTheLinesThatItHasWritten(t *testing.T) {
	const (
		head = unsetLogin + "\n" + unsetBackup + "\n"
		old  = "export TROUPECTL_BACKUP_URL=/the/old/one\n"
		next = "export TROUPECTL_BACKUP_URL=/new\n"
		own  = "export TROUPECTL_BACKUP_URL=/net/mine\n"
		rest = "export A=1\n"
	)
	for _, c := range []struct {
		settings, before, after string
		warns                   bool
	}{
		{"backup-url: /new", head + old + rest, head + next + rest, false},
		{"backup-url: /new", head + old + own, head + next + own, false},
		{"backup-url: /new", head + own + rest, head + own + rest, true},
		{"backup-url: /new", head + "# " + old, head + "# " + old, true},
		{"backup-url: /new", rest, head + next + rest, false},
		{"# no backup", head + old + rest, head + rest, false},
		{"# no backup", head + own, head + own, false},
	} {
		d := wholeDir(t, t.TempDir(), "a=a")
		must(t, os.WriteFile(d.SettingsFile(), []byte(c.settings), secretMode))
		must(t, os.WriteFile(d.Variables(), []byte(c.before), secretMode))
		must(t, d.readSettings(d.Members))
		must(t, d.SaveRecord(planner.Record{BackupURLs: []string{"/the/old/one"}}))
		warnings := d.FollowBackup()
		if got := contents(t, d)[variablesFile]; got != c.after || (len(warnings) > 0) != c.warns {
			t.Errorf("%+v: got %q, and the warnings %q", c, got, warnings)
		}
	}
}

// A folder stands for a read-only file, which root could write.
func TestFollowBackup_OnlyWarnsIfTheFileCannotBeCorrected(t *testing.T) {
	d := wholeDir(t, t.TempDir(), "a=a")
	must(t, os.Remove(d.Variables()))
	must(t, os.Mkdir(d.Variables(), folderMode))
	if warnings := d.FollowBackup(); len(warnings) != 1 || !strings.HasPrefix(warnings[0], d.Variables()) {
		t.Errorf("the warnings are %q", warnings)
	}
}
