package main

import (
	"errors"
	"os"
	"strings"
	"testing"
)

const (
	ageKey     = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
	backedUp   = "backup-url: /b\n"
	encrypted  = "backup-encrypt-to: " + ageKey + "\n"
	clientPair = "client-transport-security:\n  cert-file: c\n  key-file: k\n"
	peerPair   = "peer-transport-security:\n  cert-file: c\n  key-file: k\n"
	clientPort = "listen-client-urls: https://127.0.0.1:2379\n" + clientPair
	peerPort   = "listen-peer-urls: https://127.0.0.1:2380\n" + peerPair
	trusted    = "  trusted-ca-file: ca\n"
)

func flagOrVariable(text string) (args, environ []string) {
	if strings.HasPrefix(text, "--") {
		return []string{text}, nil
	}
	return nil, strings.Fields(text)
}

func TestProtection_AppliesOrStopsTheStart(t *testing.T) {
	const plaintext, strangers, revoked = "not be encrypted", "port would admit callers", "port would admit revoked"
	for _, c := range []struct{ file, beside, want string }{
		{backedUp, "--backup-encrypt-to=" + ageKey, plaintext},
		{backedUp, "TROUPE_BACKUP_ENCRYPT_TO=" + ageKey, plaintext},
		{backedUp, "ETCD_BACKUP_ENCRYPT_TO=" + ageKey, plaintext},
		{backedUp, "TROUPE_AGE_KEY=" + ageKey, plaintext},
		{backedUp + "---\n" + encrypted, "", plaintext},
		{backedUp + encrypted + "backup-encrypt-to:", "", plaintext},
		{backedUp + encrypted + "backup-encrypt-to: ''", "", plaintext},
		{backedUp + "age: {recipients: [" + ageKey + "]}", "", plaintext},
		{clientPort + trusted + clientPair, "", "client " + strangers},
		{clientPort + "  ca-file: ca", "", "client " + strangers},
		{clientPort + "  ca-file: ca\n  client-cert-auth: true", "", "client " + strangers},
		{clientPort + "  Trusted_CA_File: ca", "", "client " + strangers},
		{clientPort + "  trustd-ca-file: ca", "", "client " + strangers},
		{clientPort + "ca-file: ca", "", "client " + strangers},
		{clientPort + "---\n" + clientPair + trusted, "", "client " + strangers},
		{clientPort, "--trusted-ca-file=ca", "client " + strangers},
		{clientPort, "ETCD_TRUSTED_CA_FILE=ca", "client " + strangers},
		{peerPort + trusted + peerPair, "", "one section peer-transport-security, with trusted-ca-file"},
		{peerPort + "  peer-trusted-ca-file: ca", "", "peer " + strangers},
		{peerPort, "TROUPE_PEER_TRUSTED_CA_FILE=ca", "peer " + strangers},
		{clientPort + "  client-crl-file: l\n" + clientPair + trusted, "", "client " + revoked},
		{peerPort + trusted + "  crl-file: l", "", "peer " + revoked},
		{peerPort + trusted + "allowed-cn: [m1]", "", "peer port would admit every name"},
		{peerPort + trusted + "  peer-cert-allowed-cn: [m1]", "", "with allowed-cn in it"},
		{peerPort + trusted, "--peer-cert-allowed-hostname=m1", "with allowed-hostname in it"},
		{clientPort + trusted + "  allowed_hostname: [a]", "", "client port would admit every name"},
		{"backup_url: /b", "", "no backup"},
		{"backup: {url: /b}", "", "no backup"},
		{"name: a", "--backup-url=/b", "no backup"},

		{backedUp + encrypted, "TROUPE_BACKUP_ENCRYPT_TO=" + ageKey, ""},
		{backedUp + "backup-encrypt-to: ''\n#" + encrypted, "TROUPE_BACKUP_ENCRYPT_TO=", ""},
		{clientPort, "TROUPE_CACERT=ca", ""},
		{backedUp, "ETCD_SCRIPT_KEY=" + ageKey, ""},
		{"name: a", "--backup-encrypt-to=" + ageKey, ""},
		{clientPort + clientPair + trusted, "--trusted-ca-file=other", ""},
		{clientPort + trusted + "  ca-file: ca", "", ""},
		{clientPort + "  trusted-ca-file:\n  ca-file: ''", "ETCD_CA_FILE=ca", ""},
		{clientPort + "discovery-config: {client: {secure: {cacert: ca}}}\nmonitoring: {ca-file: ca}", "", ""},
		{clientPort + peerPair + "  ca-file: ca", "", ""}, // the peer port has only http
		{clientPair + trusted + clientPair, "--trusted-ca-file=ca", ""},
		{peerPort + trusted + "  allowed-cn: [m1]\n  allowed-hostname:\nallowed-cn: [m1]", "", ""},
		{peerPort + trusted + clientPort + trusted + "  allowed-cn: [app]\n  allowed-hostname:", "", ""},
		{"name: a\nbackup-dir: /b\nbackup-uri-note: x", "TROUPE_BACKUP_URL=/b", ""},
		{clientPort, "--client-crl-file=l", ""}, // no certificate is asked for
	} {
		args, environ := flagOrVariable(c.beside)
		_, err := fromFile(t, c.file, args, environ)
		refused := errors.Is(err, errLostProtection) && strings.Contains(err.Error(), c.want)
		if c.want == "" && err != nil || c.want != "" && !refused {
			t.Errorf("%q with %s: got %v, want %q", c.file, c.beside, err, c.want)
		}
	}
}

func TestProtection_AMisspelledVariableStopsTheStart(t *testing.T) {
	args := strings.Fields("--listen-peer-urls=https://127.0.0.1:2380 --peer-cert-file=c --peer-key-file=k")
	if _, err := parse(args, []string{"TROUPE_PEER_CA_FILE=ca"}); !errors.Is(err, errLostProtection) {
		t.Errorf("got %v", err)
	}
}

func TestCheck_DecidesAsAStartDoesAndWritesNothing(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	for text, want := range map[string]int{
		backedUp + encrypted + "log-outputs: [log]":                         exitOK,
		backedUp + "---\n" + encrypted:                                      exitFailure,
		"data_dir: /srv/m1":                                                 exitFailure,
		"log-outputs: [log]\n" + "listen-peer-urls: https://127.0.0.1:2380": exitFailure,
	} {
		if err := os.WriteFile("troupe.yaml", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		status := run([]string{"check", "--config-file=troupe.yaml"}, nil, &out, &out)
		if files, _ := os.ReadDir(dir); status != want || len(files) != 1 {
			t.Errorf("%q: status %d and the files %v, after %s", text, status, files, &out)
		}
	}
}
