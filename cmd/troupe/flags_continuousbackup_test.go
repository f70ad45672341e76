package main

import (
	"fmt"
	"strings"
	"testing"

	"filippo.io/age"
)

func TestBackupFlags_MistakesAreNamedAndSecretsAreNot(t *testing.T) {
	key, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	for input, want := range map[string]string{
		"--backup-retention=1h":                                            "need --backup-url",
		"--backup-url=/b --backup-flush-interval=0":                        "--backup-flush-interval must be",
		"--backup-url=/b --backup-base-interval=1s":                        "--backup-base-interval must be",
		"--backup-url=/b --backup-retention=-1h":                           "--backup-retention must not",
		"--backup-url=/d/b --data-dir=/d":                                  "outside the data",
		"--backup-url=ftp://b":                                             "--backup-url",
		"--backup-url=s3://id:SECRET-KEY-1@bucket":                         "--backup-url",
		"--backup-url=/b --backup-encrypt-to=age1x":                        "separated by commas",
		"--backup-url=/b --backup-encrypt-to=" + key.String():              "this is a secret key",
		"ETCD_NAME=a TROUPE_BACKUP_URL=s3://id:SECRET-KEY-1@bucket":        "--backup-url",
		"ETCD_BACKUP_ENCRYPT_TO=" + key.String() + " TROUPE_BACKUP_URL=/b": "this is a secret key",
		"backup-url: /b\nbackup-encrypt-to: age1x":                         "not a list of age public keys",
	} {
		o, err := parseAny(t, input)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", input, err, want)
		} else if said := fmt.Sprint(err, o.warnings, o.notes); strings.Contains(said, "SECRET-KEY-1") {
			t.Errorf("a secret in %q", said)
		}
	}
	both := key.Recipient().String() + ", " + key.Recipient().String()
	if o, err := parseAny(t, "backup-url: /b\nbackup-encrypt-to: "+both); err != nil || o.node.Archive.EncryptTo != both {
		t.Errorf("two keys: %v", err)
	}
}

func TestBackupFlags_VariablesOfBackupScriptsChangeNothing(t *testing.T) {
	o, err := parseAny(t, "ETCD_BACKUP_URL=/b ETCD_BACKUP_RETENTION=7 ETCD_BACKUP_ENCRYPT_TO=ops ETCD_BACKUP_DIR=/c")
	if err != nil || o.node.Archive.URL != "" || o.node.Backup.Dir != "/c" ||
		!strings.Contains(fmt.Sprint(o.warnings), "TROUPE_BACKUP_URL") {
		t.Errorf("error %v, warnings %q, got %+v and %+v", err, o.warnings, o.node.Archive, o.node.Backup)
	}
}

func TestInitialRestore_NeedsAutoABackupAndAFixedRestorePoint(t *testing.T) {
	const auto = "--initial-cluster-state=auto --backup-url=/b "
	for input, want := range map[string]string{
		auto + "--initial-restore=latest --initial-restore-chain=c --initial-restore-identity-file=/absent": "",
		auto + "--initial-restore=4711":              "",
		auto + "--initial-restore=2026-12-26T14:02Z": "",
		auto + "--initial-restore=0":                 "must be latest",
		auto + "--initial-restore=90m":               "with its date",
		auto + "--initial-restore=00:00":             "with its date",
		auto + "--initial-restore-chain=c":           "need --initial-restore",
		auto + "--initial-restore=1 --initial-restore-identity-file=AGE-SECRET-KEY-1ABC": "not the key",
		"--initial-restore=latest --backup-url=/b":                                       "state=auto",
		"--initial-restore=latest --initial-cluster-state=auto":                          "and --backup-url",
	} {
		o, err := parseAny(t, input)
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", input, err, want)
		} else if said := fmt.Sprint(err, o.warnings, o.notes); strings.Contains(said, "SECRET-KEY-1") {
			t.Errorf("a secret in %q", said)
		}
	}
}
