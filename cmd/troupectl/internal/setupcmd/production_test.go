package setupcmd

import (
	"os"
	"strings"
	"testing"

	"troupe/cmd/internal/backup/continuous"
)

func succeed(t *testing.T, arguments string) string {
	t.Helper()
	status, out := execute(t, strings.Fields(arguments)...)
	if status != 0 {
		t.Fatalf("%s: %s", arguments, out)
	}
	return out
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// expect requires each part in a text, or its absence if it begins with "!".
func expect(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if part, absent := strings.CutPrefix(part, "!"); strings.Contains(text, part) == absent {
			t.Errorf("%q should be there: %t, in:\n%s", part, !absent, text)
		}
	}
}

func TestInit_EveryMemberGetsTheBackupAndTheSettings(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("AWS_PROFILE", "")
	write(t, "aws", "\ufeff[default]\r\naws_access_key_id = id\r\naws_secret_access_key = pass\r\n"+
		"[other]\r\naws_secret_access_key = unrelated\r\n")
	expect(t, succeed(t, "init a=h --dir d --backup-url s3://bucket/p?region=r&endpoint=http://s "+
		"--backup-credentials-file aws --set listen-metrics-urls=http://0.0.0.0:2381 "+
		"--set auto-compaction-retention=8h --set max-txn-ops=256"),
		"without d/backup.key", "troupe check", "troupectl backup verify", "!ReadWritePaths")
	succeed(t, "cert member b=i --dir d")
	public := strings.Fields(read(t, "d/backup.key"))[3]
	for _, folder := range []string{"d/members/a/", "d/members/b/"} {
		expect(t, read(t, folder+"troupe.yaml"), `backup-url: "s3://bucket/p?region=r`, `backup-encrypt-to: "`+public+`"`,
			`backup-credentials-file: "/etc/troupe/backup-s3"`, `audit-log: "/var/log/troupe/audit.log"`,
			"audit-log-max-bytes: 500000000\n", `listen-metrics-urls: "http://0.0.0.0:2381"`, "max-txn-ops: 256\n",
			`auto-compaction-retention: "8h"`, "!retention: 1h", "!AGE-SECRET")
		expect(t, read(t, folder+"backup-s3"), "aws_secret_access_key = pass\n", "!unrelated")
	}
	if _, err := continuous.ReadIdentities("d/backup.key"); err != nil {
		t.Error(err)
	}
	expect(t, read(t, "d/admin.env"), "TROUPECTL_BACKUP_URL='s3://", "/d/backup.key\n", "/d/backup-s3\n",
		"!export TROUPE_", "!export ETCD_") // a member would read those

	if err := os.Remove("d/backup-s3"); err != nil {
		t.Fatal(err)
	}
	_, out := execute(t, "cert", "member", "c=j", "--dir=d")
	expect(t, out, "needs the keys of the backup's bucket")
	write(t, "d/backup-s3", "again")
	succeed(t, "cert member c=j --dir d")
}

func TestInit_ALocalClusterChecksItsSettingsToo(t *testing.T) {
	t.Chdir(t.TempDir())
	expect(t, succeed(t, "init a=127.0.0.1 --local --dir d --set max-txn-opps=1"),
		" troupe check --config-file d/members/a/troupe.yaml\n")
	expect(t, succeed(t, "init a=127.0.0.1 --local --dir plain"), "!troupe check")
}

func TestInit_ADirectoryIsOpenedToTheService(t *testing.T) {
	t.Chdir(t.TempDir())
	_, first := execute(t, "init", "a=h", "--backup-url", "/mnt/100% $afe")
	for _, out := range []string{first, succeed(t, "cert member b=i")} {
		expect(t, out, `'RequiresMountsFor="/mnt/100%% $afe"'`, `'ReadWritePaths="-/mnt/100%% $afe"'`,
			"chown troupe '/mnt/100% $afe'", "All hosts and this machine must share", "!troupe check")
	}
}

func TestInit_TheAuditLogHasItsExceptions(t *testing.T) {
	t.Chdir(t.TempDir())
	for flags, want := range map[string]string{
		"--kubernetes":     "!audit-log",
		"--set audit-log=": "!audit-log",
		"--local":          `/a-audit.log"`,

		"--kubernetes --set audit-log=/var/log/troupe/a": "audit-log-max-bytes: 5",
	} {
		dir := t.TempDir()
		succeed(t, "init a=127.0.0.1 --dir "+dir+" "+flags)
		expect(t, read(t, dir+"/members/a/troupe.yaml"), want)
	}
}

func TestCertMember_ReadsTheSettingsAsPeopleSaveThem(t *testing.T) {
	t.Chdir(t.TempDir())
	succeed(t, "init a=h --dir d")
	if err := os.Remove("d/settings.yaml"); err != nil { // as in the directory of an earlier release
		t.Fatal(err)
	}
	expect(t, succeed(t, "cert member b=i --dir d"), "other members set audit-log, audit-log-max-bytes, which b lacks")
	expect(t, read(t, "d/members/b/troupe.yaml"), "!audit-log", "auto-compaction-retention: 1h")

	for text, want := range map[string]string{"name: x\n": "name is written for each member", "a=b\n": "equals sign"} {
		write(t, "d/settings.yaml", text)
		_, out := execute(t, "cert", "member", "c=j", "--dir=d")
		expect(t, out, "Error: d/settings.yaml", want)
		succeed(t, "cert renew --dir d")
	}
	write(t, "d/settings.yaml", "\ufeff---\r\nquota-prefix-bytes: /a/=1MB\r\nquota-prefix-bytes:\r\n  - /b/=2MB")
	expect(t, succeed(t, "cert member c=j --dir d"), "given twice")
	expect(t, read(t, "d/members/c/troupe.yaml"), "\nquota-prefix-bytes: [\"/b/=2MB\"]\n", "!/a/")
}

func TestInit_RefusesWhatCannotWorkAndLeavesNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	for flags, want := range map[string]string{
		"--backup-url=":                "is empty",
		"--backup-url relative":        "full path",
		"--backup-url /home/me/b":      "home directory",
		"--backup-url /var/lib/troupe": "of its own",
		"--backup-url /":               "of its own",
		`--backup-url /a"b`:            "without quotes",
		"--backup-url ftp://h/p":       "must be a path",
		"--backup-url s3://bucket/p":   "needs --backup-credentials-file",
		"--backup-credentials-file f":  "need --backup-url",
		"--set metrics":                "KEY=VALUE",
		"--set force-new-cluster=true": "a cluster of its own",
		"--set name=x":                 "for each member",
		"--set backup-url=/b":          "init's own flag",
		"--set cors=a --set cors=b":    "twice",

		"--backup-url /b --backup-credentials-file f":            "is for a bucket",
		"--backup-url s3://bucket/p --backup-credentials-file f": "no such file",
		"--backup-url /b --set backup-encrypt-to=key":            "not a list of age public keys",
	} {
		_, out := execute(t, strings.Fields("init a=h --dir d "+flags)...)
		expect(t, out, "Error: ", want)
		if left, _ := os.ReadDir("d"); len(left) > 0 {
			t.Fatalf("%s leaves %v", flags, left)
		}
	}
}
