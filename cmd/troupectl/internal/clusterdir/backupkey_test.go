package clusterdir

import (
	"os"
	"strconv"
	"testing"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/troupectl/internal/planner"
)

func TestBackupKeyIsUnused(t *testing.T) {
	d := create(t)
	own, secret, err := continuous.NewKey()
	must(t, err)
	other, _, err := continuous.NewKey()
	must(t, err)
	unused := func(recipients string) bool {
		return d.BackupKeyIsUnused(planner.Settings{keyEncryptTo: strconv.Quote(recipients)})
	}
	if unused(other) {
		t.Error("a directory without a key counts as having an unused one")
	}
	must(t, os.WriteFile(d.BackupKey(), []byte(secret), secretMode))
	for recipients, want := range map[string]bool{own: false, other + "," + own: false, "": false, other: true} {
		if unused(recipients) != want {
			t.Errorf("%q: want %t", recipients, want)
		}
	}
}
