package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// fromFile parses a configuration file with the text.
func fromFile(t *testing.T, text string, args, environ []string) (*options, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "etcd.conf.yml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return parse(append([]string{"--config-file", path}, args...), environ)
}

func TestConfigFile_WrongTypesNameKeyValueAndWhatIsWanted(t *testing.T) {
	for text, want := range map[string][]string{
		`heartbeat-interval: soon`:                   {"heartbeat-interval", `"soon"`, "whole number"},
		`heartbeat-interval: "1,000"`:                {"heartbeat-interval", `"1,000"`, "whole number"},
		`heartbeat-interval: 100.5`:                  {"heartbeat-interval", "100.5", "whole number"},
		`heartbeat-interval: -5`:                     {"--heartbeat-interval must be >0"},
		`name: 5`:                                    {"name", "5", "a string"},
		`name: true`:                                 {"name", "true", "a string"},
		`pre-vote: "yes"`:                            {"pre-vote", `"yes"`, "true or false"},
		`pre-vote: 1`:                                {"pre-vote", "1", "true or false"},
		`watch-progress-notify-interval: [5]`:        {"watch-progress-notify-interval", "nanoseconds"},
		`watch-progress-notify-interval: soon`:       {"watch-progress-notify-interval", `"soon"`},
		`listen-client-urls: nonsense`:               {"listen-client-urls", "URL scheme must be http, https, unix"},
		`listen-client-urls: [http://127.0.0.1:1]`:   {"listen-client-urls", "a string"},
		`log-level: 5`:                               {"log-level", "5", "a string"},
		`log-level: loud`:                            {`unrecognized level: "loud"`},
		`log-outputs: [1]`:                           {"log-outputs", "a list of strings"},
		`feature-gates: Foo=true`:                    {"feature-gates", "unrecognized feature gate: Foo"},
		`feature-gates: {LeaseCheckpoint: true}`:     {"feature-gates", "a string"},
		`auto-compaction-retention: [1]`:             {"auto-compaction-retention", "a string"},
		`socket-options: true`:                       {"socket-options", "reuse-port"},
		`socket-options: {reuse-port: 1}`:            {"socket-options.reuse-port", "1", "true or false"},
		`peer-transport-security: {cert-file: x}`:    {"--peer-key-file", `"x"`, "--peer-cert-file"},
		`client-transport-security: {auto-tls: [1]}`: {"client-transport-security.auto-tls", "true or false"},
		"ETCD_NAME=\"a\"\nETCD_DATA_DIR=d":           {"line 1 sets an environment variable"},
		"socket-options:\n\treuse-port: true":        {"line 2 is indented with a tab"},
		"name:\u00a0a\ndata-dir: d":                  {"line 1 has a no-break space"},
		"```yaml\nname: a\n```":                      {"line 1 is a Markdown fence"},
		`[1, 2]`:                                     {"flag: value"},
		`name: [`:                                    {"--config-file"},
	} {
		_, err := fromFile(t, text, nil, nil)
		if err == nil {
			t.Errorf("%s: accepted", text)
			continue
		}
		for _, w := range want {
			if !strings.Contains(err.Error(), w) {
				t.Errorf("%s: error %q does not contain %q", text, err, w)
			}
		}
	}
}

func TestConfigFile_ReadsWhatEtcdReads(t *testing.T) {
	o, err := fromFile(t, `{"name": "m1", "quota-backend-bytes": 9007199254740993, "pre-vote": false,
		"watch-progress-notify-interval": 7000000000, "warning-apply-duration": "250ms",
		"socket-options": {"reuse-port": true}, "feature-gates": "LeaseCheckpoint=true", "log-outputs": ["stdout"],
		"max-concurrent-streams": 4294967295, "client-transport-security": {"client-cert-auth": false, "cert-file": ""},
		"discovery-config": {"endpoints": [], "token": "", "secure": {"insecure-transport": false}}}`, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	c := &o.node
	if c.Name != "m1" || c.QuotaBytes != 9007199254740993 || c.PreVote || c.WatchProgressInterval != 7*time.Second ||
		c.WarningApplyDuration != 250*time.Millisecond || !c.ReusePort || !c.LeaseCheckpoint || c.ReuseAddress ||
		o.log.outputs != "stdout" || c.InitialCluster != "m1=http://localhost:2380" {
		t.Errorf("read %+v, log %+v", c, o.log)
	}
}

func TestConfigFile_ReadsRevocationListsUnderEtcdsFieldNames(t *testing.T) {
	o, _ := fromFile(t, "ClientTLSInfo: {CRLFile: /c}\nPeerTLSInfo: {CRLFile: /p}\n", nil, nil)
	if client, peer := o.node.ClientTLS.CRLFile, o.node.PeerTLS.CRLFile; client != "/c" || peer != "/p" {
		t.Errorf("read the lists %q and %q, with the warnings %q", client, peer, o.warnings)
	}
	o, _ = fromFile(t, "client-transport-security: {client-crl-file: /c}\nClientTLSInfo: {CRLFile: ''}\n", nil, nil)
	if o.node.ClientTLS.CRLFile != "/c" {
		t.Errorf("an empty value has changed the list to %q", o.node.ClientTLS.CRLFile)
	}
}

// What a file leaves out keeps its default, booleans that are true by default among it, whatever flags and variables
// say; and each of these is named.
func TestConfigFile_ReplacesFlagsAndVariablesAndNamesEach(t *testing.T) {
	o, err := fromFile(t, "name: m1\n", []string{"--pre-vote=false", "--max-wals=7", "--name=m2"},
		[]string{"ETCD_STRICT_RECONFIG_CHECK=false", "TROUPE_SNAPSHOT_COUNT=many", "ETCD_NAME=m3"})
	if err != nil {
		t.Fatal(err)
	}
	if o.node.Name != "m1" || !o.node.PreVote || o.node.MaxWALs != 5 || !o.node.StrictReconfigCheck {
		t.Errorf("read %+v", o.node)
	}
	all := strings.Join(o.warnings, "\n")
	for _, name := range []string{"--pre-vote", "--max-wals", "--name", "ETCD_STRICT_RECONFIG_CHECK",
		"TROUPE_SNAPSHOT_COUNT", "ETCD_NAME"} {
		if !strings.Contains(all, name+" is ignored, because --config-file") {
			t.Errorf("no warning names %s:\n%s", name, all)
		}
	}
}

func TestConfigFile_IsFoundInTheEnvironment(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(path, []byte("name: m1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, prefix := range environmentPrefixes {
		o, err := parse([]string{"--name=m2"}, []string{prefix + "CONFIG_FILE=" + path})
		if err != nil || o.node.Name != "m1" || !strings.Contains(strings.Join(o.warnings, "\n"), "--name is ignored") {
			t.Errorf("%s: name %q, warnings %q, error %v", prefix, o.node.Name, o.warnings, err)
		}
	}
	if _, err := parse(nil, []string{"ETCD_CONFIG_FILE=" + path + ".missing"}); err == nil ||
		!strings.Contains(err.Error(), "no such file") {
		t.Errorf("a missing file: %v", err)
	}
}

func TestConfigFile_SuspectValuesAreWarnedAbout(t *testing.T) {
	for text, want := range map[string]string{
		"watch-progress-notify-interval: 5": `5 is 5ns, because a number is in nanoseconds here; write "5s"`,
		"name: a\nname: b\n":                "given twice, the last one counts",
		"proxy-failure-wait: 5":             "proxy-failure-wait is ignored",
	} {
		o, err := fromFile(t, text, nil, nil)
		if err != nil || !strings.Contains(fmt.Sprint(o.warnings), want) {
			t.Errorf("%s: warnings %q, error %v", text, o.warnings, err)
		}
		if strings.HasPrefix(text, "name") && o.node.Name != "b" {
			t.Errorf("%s: name %q", text, o.node.Name)
		}
	}
}

// A key that nobody knows is ignored, as by etcd, so that files of other versions work; a warning names it and the one
// that was perhaps meant.
func TestConfigFile_AnUnknownKeyIsWarnedOf(t *testing.T) {
	path := filepath.Join(t.TempDir(), "troupe.yaml")
	if err := os.WriteFile(path, []byte("heartbeat-intervall: 100\nname: m\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	o, err := parse([]string{"--config-file", path}, nil)
	if err != nil {
		t.Fatal(err)
	}
	warned := strings.Join(o.warnings, "\n")
	for _, want := range []string{path + ": the unknown key heartbeat-intervall=100", "did you mean heartbeat-interval?"} {
		if !strings.Contains(warned, want) {
			t.Errorf("%q is not in the warnings %q", want, warned)
		}
	}
	if o.node.Name != "m" {
		t.Errorf("the name is %q", o.node.Name)
	}
}

func TestConfigFile_WarnsWhenSettingsAreMissing(t *testing.T) {
	const empty, second = "sets nothing", "only the first YAML document"
	for text, want := range map[string]string{
		"": empty, " \r\n": empty, "# name: a\n": empty, "---\n": empty, "{}": empty, "null": empty, "name:\n": empty,
		"etcd:\n  name: a\n":              empty,
		"name: a\n---\ndata-dir: d\n":     second,
		"---\r\n---\r\ndata-dir: d\r\n":   second,
		"# a\n---\nname: a\n---\n# end\n": "[]",
	} {
		if o, err := fromFile(t, text, nil, nil); err != nil || !strings.Contains(fmt.Sprint(o.warnings), want) {
			t.Errorf("%q: error %v, warnings %q, want %q", text, err, o.warnings, want)
		}
	}
	for _, arg := range []string{"--config-file", "--data-dir"} {
		if o, err := parse([]string{arg + "="}, nil); err != nil || !strings.Contains(fmt.Sprint(o.warnings), arg) {
			t.Errorf("empty %s: error %v, warnings %q", arg, err, o.warnings)
		}
	}
}

func TestConfigFile_AcceptsQuotedValues(t *testing.T) {
	o, err := fromFile(t, `{election-timeout: "200", heartbeat-interval: ' 20', snapshot-count: "0100", pre-vote: "False",
  quota-backend-bytes: "-1", warning-apply-duration: "7000000000", socket-options: {reuse-port: "true"},
  auto-compaction-retention: 8}`, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if c := &o.node; c.Election != 200*time.Millisecond || c.Heartbeat != 20*time.Millisecond || c.SnapshotCount != 100 ||
		c.PreVote || c.QuotaBytes != -1 || c.WarningApplyDuration != 7*time.Second || !c.ReusePort ||
		c.AutoCompactionRetention != "8" {
		t.Errorf("read %+v", c)
	}
}
