package etcdsettings

import (
	"encoding/json"
	"strings"
	"testing"

	"troupe/cmd/troupectl/internal/clusterdir"
)

// kinds stands for an etcd program that has these flags.
var kinds = map[string]Kind{
	"name": Valued, "data-dir": Valued, "quota-backend-bytes": Valued, "cert-file": Valued, "key-file": Valued,
	"peer-cert-allowed-cn": Valued, "auth-token": Valued, "wal-dir": Valued, "log-outputs": Valued,
	"initial-cluster-state": Valued, "client-crl-file": Valued, "trusted-ca-file": Valued, "listen-client-urls": Valued,
	"client-cert-auth": Boolean, "enable-v2": Boolean, "peer-auto-tls": Boolean, "debug": Boolean,
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func asJSON(t *testing.T, c Converted) string {
	text, err := json.Marshal(c)
	must(t, err)
	return string(text)
}

func TestConvert_GivesTheSameForFlagsVariablesAndAFile(t *testing.T) {
	const want = `{"Settings":{"auth-token":"jwt,priv-key=/etc/troupe/etcd-jwt-priv,sign-method=RS256",` +
		`"client-transport-security":{"cert-file":"/etc/troupe/etcd-server.crt","client-cert-auth":true},` +
		`"peer-transport-security":{"allowed-cn":"007"},"quota-backend-bytes":8000000000},` +
		`"Files":{"etcd-jwt-priv":"/etc/jwt.key","etcd-server.crt":"/work/tls/my server.pem"},"DataDir":"/work/m1.etcd"}`
	const token = "jwt,priv-key=/etc/jwt.key,sign-method=RS256"
	all := map[string]Values{}
	for name, p := range map[string]Process{
		"flags": {Arguments: []string{"-name", "m1", "--client-cert-auth", "--cert-file", "tls/my server.pem",
			"--quota-backend-bytes=8000000000", "--peer-cert-allowed-cn=007", "--auth-token", token, "--enable-v2=0"}},
		"variables": {Environment: []string{"ETCD_NAME=m1", "ETCD_CLIENT_CERT_AUTH=True", "ETCD_CERT_FILE=tls/my server.pem",
			"ETCD_QUOTA_BACKEND_BYTES=8000000000", "ETCD_PEER_CERT_ALLOWED_CN=007", "ETCD_AUTH_TOKEN=" + token,
			"ETCD_WAL_DIR=", "ETCD_BACKUP_INTERVAL=12h", "ETCD_data_dir=/ignored", "ETCD_INITIAL_CLUSTER_STATE=new"}},
	} {
		var err error
		all[name], err = p.Values(kinds)
		must(t, err)
	}
	const file = "# etcd\nname: 'm1'\nwal-dir:\nenable-v2: false\nQuota-Backend-Bytes: 8000000000 # 8 GB\n" +
		"auth-token: " + token + "\n" +
		"client-transport-security:\n  cert-file: tls/my server.pem\n  client-cert-auth: true\n  auto-tls: false\n" +
		"peer-transport-security:\n  allowed-cn: \"007\"\n"
	for name, text := range map[string]string{
		"file": file, "file from Windows": "\ufeff" + strings.ReplaceAll(file, "\n", "\r\n"),
	} {
		f, err := ParseFile("etcd.yaml", []byte(text))
		must(t, err)
		var warnings []string
		if all[name], warnings, err = f.Values(kinds); len(warnings) > 0 || err != nil {
			t.Errorf("%s: %q, %v", name, warnings, err)
		}
	}
	for name, values := range all {
		c, err := values.Convert("/work", nil)
		if got := asJSON(t, c); got != want || err != nil {
			t.Errorf("%s: %v\n got %s\nwant %s", name, err, got, want)
		}
	}
}

func TestFile_CarriesOverRevocationListsUnderEtcdsFieldNames(t *testing.T) {
	f, err := ParseFile("etcd.yaml", []byte("ClientTLSInfo: {CRLFile: /c}\nPeerTLSInfo: {crlfile: /p}\n"))
	must(t, err)
	values, warnings, err := f.Values(kinds)
	if must(t, err); values.Text("client-crl-file") != "/c" || values.Text("peer-crl-file") != "/p" || len(warnings) > 0 {
		t.Errorf("%s, with the warnings %q", values, warnings)
	}
}

func TestProcess_MergesRepeatedFeatureGates(t *testing.T) {
	p := Process{Arguments: []string{"--feature-gates=A=true", "--name=a", "--feature-gates", "B=false", "--name=b"}}
	values, err := p.Values(map[string]Kind{"feature-gates": Valued, "name": Valued})
	if must(t, err); values.Text("feature-gates") != "A=true,B=false" || values.Text("name") != "b" {
		t.Errorf("%s", values)
	}
}

// troupe would apply these keys, and so refuse clients that etcd admits.
func TestFile_DropsWhatEtcdIgnores(t *testing.T) {
	f, err := ParseFile("etcd.yaml", []byte("trusted-ca-file: /ca\nbackup-dir: /b\nclient-transport-security:\n"+
		"  client-crl-file: /crl\nproxy-dial-timeout: 1000\n"))
	must(t, err)
	values, warnings, err := f.Values(kinds)
	if must(t, err); len(values) > 0 || len(warnings) != 3 {
		t.Errorf("%s, with the warnings %q", values, warnings)
	}
}

func TestConvert_NamesWhatCannotBeCarriedOver(t *testing.T) {
	for _, c := range []struct{ argument, set, refusal string }{
		{"--wal-dir=/wal", "wal-dir=", "wal-dir cannot"},
		{"--enable-v2", "enable-v2=", "enable-v2 cannot"},
		{"--peer-auto-tls", "debug=", "peer-auto-tls cannot"},
		{"--debug", "log-level=debug", "--set debug="},
		{"--debug", "debug=", ""},
		{"--listen-client-urls=http://10.0.0.1:2379,unix:///run/etcd/socket", "debug=", "listen-client-urls="},
		{"--listen-client-urls=http://unix:2379", "debug=", ""},
		{"--log-outputs=stderr,/var/log/etcd.log", "debug=", "--set log-outputs="},
		{"--log-outputs=stderr,/var/log/etcd.log", "log-outputs=", ""},
		{"--log-outputs=stderr,systemd/journal", "debug=", ""},
	} {
		values, err := Process{Arguments: []string{c.argument}}.Values(kinds)
		must(t, err)
		overrides, err := clusterdir.ParseSettings([]string{c.set})
		must(t, err)
		_, err = values.Convert("/", overrides)
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%+v: %v", c, err)
		}
	}
	if _, err := (Process{Arguments: []string{"grpc-proxy", "start"}}).Values(kinds); err == nil {
		t.Error("a proxy passes for a member")
	}
}
