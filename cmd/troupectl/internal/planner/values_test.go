package planner

import (
	"strings"
	"testing"
)

func TestStepText_ShowsOldAndNewValuesButNoSecret(t *testing.T) {
	old := Settings{"log-level": `"info"`, "cors": `"x"`, "discovery-password": `"hush"`, "discovery-user": `"a:hush"`}
	next := Settings{"log-level": `"warn"`, "snapshot-count": "5", "discovery-password": `"hush2"`,
		"discovery-config": `{"token":"hush"}`, "backup-url": `"s3://id:a/hush@bucket"`,
		"backup-encrypt-to": `"AGE-SECRET-KEY-hush"`}
	text := Step{Kind: Restart, Changes: old.changesTo(next)}.Text()
	for _, want := range []string{`change log-level from "info" to "warn"`, "set snapshot-count to 5",
		`DROP cors (now "x")`, "change discovery-password from (hidden) to (hidden)"} {
		if !strings.Contains(text, want) || strings.Contains(text, "hush") {
			t.Errorf("want %q, and no secret, in: %s", want, text)
		}
	}
}

func TestBackupApplied_WaitsForTheLastMember(t *testing.T) {
	w := healthy(func(t *trial) { t.dir.settings[backupURL] = `"/new"` })
	for i := range w.Hosts {
		w.Hosts[i].Config.Settings[backupURL] = `"/old"`
	}
	if urls := w.Remember(Decision{}).BackupURLs; len(urls) != 1 || urls[0] != "/old" {
		t.Errorf("the record has %q", urls)
	}
	for i := range w.Hosts {
		if w.BackupApplied() {
			t.Errorf("it is applied after %d members", i)
		}
		w.Hosts[i].Config.Settings[backupURL] = `"/new"`
	}
	if !w.BackupApplied() {
		t.Error("it is not applied after all members")
	}
}
