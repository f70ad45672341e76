package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestParse_SpellingsOfAFlag(t *testing.T) {
	for _, args := range [][]string{
		{"--name=m1"}, {"--name", "m1"}, {"-name=m1"}, {"-name", "m1"}, {"--name=m0", "--name=m1"},
	} {
		o, err := parse(args, nil)
		if err != nil || o.node.Name != "m1" {
			t.Errorf("parse(%q): name %q, error %v", args, o.node.Name, err)
		}
		if want := "m1=http://localhost:2380"; o.node.InitialCluster != want {
			t.Errorf("parse(%q): initial cluster %q, want %q", args, o.node.InitialCluster, want)
		}
	}
}

func TestParse_WrongInputNamesTheFlagAndTheRemedy(t *testing.T) {
	cases := []struct {
		name    string
		args    []string
		environ []string
		want    []string
	}{
		{"misspelt flag", []string{"--data-dirr=x"}, nil, []string{"--data-dirr", "did you mean --data-dir?"}},
		{"misspelt old flag", []string{"--experimental-initial-corupt-check"}, nil,
			[]string{"did you mean --experimental-initial-corrupt-check?"}},
		{"value of an old flag", []string{"--experimental-corrupt-check-time=5"}, nil, []string{"takes a duration"}},
		{"v2 emulation", []string{"--experimental-enable-v2v3=/v2"}, nil, []string{"not provided", "v2 API"}},
		{"https metrics", []string{"--listen-metrics-urls=https://127.0.0.1:1"}, nil,
			[]string{"client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url"}},
		{"negative cache", []string{"--value-cache-bytes=-1"}, nil, []string{"--value-cache-bytes", "not be negative"}},
		{"https debug pages", []string{"--debug-listen-urls=https://127.0.0.1:1"}, nil, []string{"for debug url"}},
		{"stray word", []string{"start"}, nil, []string{`"start" is not a valid flag`}},
		{"boolean and a word", []string{"--client-cert-auth", "true"}, nil, []string{"write --client-cert-auth=true"}},
		{"no scheme", []string{"--listen-peer-urls=127.0.0.1:1"}, nil, []string{"as in http://127.0.0.1:1"}},
		{"name without a scheme", []string{"--advertise-client-urls=localhost:1"}, nil, []string{"http://localhost:1"}},
		{"own variable", nil, []string{"TROUPE_BACKUP_INTERVAL=12h"}, []string{"--backup-dir"}},
		{"environment and flag", []string{"--name=a"}, []string{"ETCD_NAME=b"}, []string{"ETCD_NAME", "shadowed"}},
		{"bad environment value", nil, []string{"ETCD_MAX_WALS=many"}, []string{"ETCD_MAX_WALS", "many"}},
		{"ratio", []string{"--election-timeout=300"}, nil, []string{"at least as 5 times"}},
		{"election too long", []string{"--election-timeout=60000"}, nil, []string{"50000ms"}},
		{"cluster state", []string{"--initial-cluster-state=old"}, nil, []string{`invalid value "old"`, "new, existing"}},
		{"DNS name", []string{"--listen-client-urls=http://example:1", "--advertise-client-urls=http://example:1"}, nil,
			[]string{"expected IP in URL for binding"}},
		{"listen without advertise", []string{"--listen-client-urls=http://127.0.0.1:1"}, nil,
			[]string{"--advertise-client-urls is required when --listen-client-urls is set explicitly"}},
		{"debug port", []string{"--debug-listen-urls=http://example:1"}, nil, []string{"expected IP in URL for binding"}},
		{"debug port as URL", []string{"--debug-listen-urls=127.0.0.1:1"}, nil, []string{"URL", "127.0.0.1:1"}},
		{"https", []string{"--listen-peer-urls=https://127.0.0.1:1"}, nil, []string{"TLS"}},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			_, err := parse(c.args, c.environ)
			if err == nil {
				t.Fatal("accepted")
			}
			for _, w := range c.want {
				if !strings.Contains(err.Error(), w) {
					t.Errorf("error %q does not contain %q", err, w)
				}
			}
		})
	}
}

func TestParse_AuthAndTracingValues(t *testing.T) {
	for _, suffix := range []string{"sampling-rate=-1", "address=x:1", "service-name=troupe", "instance-id=a"} {
		arg := "--distributed-tracing-" + suffix
		o, err := parse([]string{arg, "--enable-distributed-tracing=false"}, nil)
		if err != nil || len(o.warnings) != 1 || !strings.Contains(o.warnings[0], arg+" has no effect") {
			t.Errorf("%s: warnings %q, error %v", arg, o.warnings, err)
		}
	}
	for _, arg := range []string{"--bcrypt-cost=10", "--auth-token-ttl=300", "--distributed-tracing-service-name=etcd"} {
		if o, err := parse([]string{arg}, nil); err != nil || len(o.warnings) != 0 {
			t.Errorf("%s asks for the default: warnings %q, error %v", arg, o.warnings, err)
		}
	}
	o, err := parse([]string{"--bcrypt-cost=12", "--auth-token-ttl=7", "--distributed-tracing-sampling-rate=3"}, nil)
	if w := o.node; err != nil || w.BcryptCost != 12 || w.AuthTokenTTL != 7 || w.TracingSamplingRate != 3 {
		t.Errorf("kept: %+v, %v", w, err)
	}
	for _, arg := range []string{"--bcrypt-cost=x", "--bcrypt-cost=-1", "--auth-token-ttl=-1",
		"--self-signed-cert-validity=1.5", "--distributed-tracing-sampling-rate=x"} {
		if _, err := parse([]string{arg}, nil); err == nil || !strings.Contains(err.Error(), "parse error") {
			t.Errorf("%s: %v", arg, err)
		}
	}
}

// An empty word is not a choice, with etcd neither: a template that leaves a value out must not stop the member.
func TestParse_EmptyWordsAskForTheDefault(t *testing.T) {
	for _, arg := range []string{"--metrics=", "--tls-min-version=", "--auth-token=", "--distributed-tracing-address="} {
		o, err := parse([]string{arg}, nil)
		if err != nil || o.node.ExtensiveMetrics {
			t.Errorf("%s: extensive metrics %v, error %v", arg, o.node.ExtensiveMetrics, err)
		}
	}
}

func TestParse_Environment(t *testing.T) {
	environ := []string{"PATH=/bin", "ETCD_NAME=a", "TROUPE_NAME=b", "ETCD_HEARTBEAT_INTERVAL=20", "ETCD_NONSENSE=1"}
	o, err := parse(nil, environ)
	if err != nil {
		t.Fatal(err)
	}
	if o.node.Name != "b" || o.node.Heartbeat != 20*time.Millisecond {
		t.Errorf("name %q, heartbeat %v", o.node.Name, o.node.Heartbeat)
	}
	text := strings.Join(o.warnings, "\n")
	for _, w := range []string{"ETCD_NONSENSE", "ETCD_NAME is ignored"} {
		if !strings.Contains(text, w) {
			t.Errorf("warnings %q do not mention %q", text, w)
		}
	}
}

func TestParse_FileOverridesAndNamesWhatItIgnores(t *testing.T) {
	path := filepath.Join(t.TempDir(), "troupe.yaml")
	text := `
name: fromfile
heartbeat-interval: 50
election-timeout: 500
watch-progress-notify-interval: 5000000000
quota-backend-bytes: 8589934592
initial-cluster: fromfile=http://127.0.0.1:2380
client-transport-security:
  client-cert-auth: false
`
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	o, err := parse([]string{"--config-file", path, "--name=x"}, []string{"ETCD_MAX_WALS=7"})
	if err != nil {
		t.Fatal(err)
	}
	c := o.node
	if c.Name != "fromfile" || c.WatchProgressInterval != 5*time.Second || c.QuotaBytes != 8<<30 || c.MaxWALs != 5 {
		t.Errorf("read %+v", c)
	}
	all := strings.Join(o.warnings, "\n")
	for _, w := range []string{"--name", "ETCD_MAX_WALS"} {
		if !strings.Contains(all, w) {
			t.Errorf("no warning names %s: %q", w, all)
		}
	}
	if err := os.WriteFile(path, []byte("client-transport-security: {cert-file: x}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if o, err := parse([]string{"--config-file", path}, nil); err != nil || o.node.ClientTLS.CertFile != "x" {
		t.Error("a certificate in the file was silently ignored")
	}
}

func TestNearest(t *testing.T) {
	names := []string{"data-dir", "name", "listen-client-urls"}
	for word, want := range map[string]string{"datadir": "data-dir", "nam": "name", "listen-client-url": names[2],
		"LISTEN-client-urls": names[2], "LISTEN-CLient-urls": "", "nonsense": "", "x": "", "": ""} {
		if got := nearest(word, names); got != want {
			t.Errorf("nearest(%q) = %q, want %q", word, got, want)
		}
	}
}

// The file of an etcd that has run for years holds lists, empty keys, whole nanoseconds and keys that nobody reads any
// more.
func TestParse_FileAsEtcdsUsersHaveIt(t *testing.T) {
	path := filepath.Join(t.TempDir(), "etcd.conf.yml")
	text := `
name: 'm1'
initial-cluster:
initial-cluster-token: 'etcd-cluster'
listen-client-urls: http://127.0.0.1:2379
advertise-client-urls: http://127.0.0.1:2379
discovery:
discovery-proxy: 'x'
proxy: 'off'
proxy-failure-wait: 5000
log-outputs: [stderr, stdout]
auto-compaction-retention: "0"
compact-hash-check-time: 60000000000
discovery-dial-timeout: 2000000000
max-snapshots: 5
cors:
`
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	o, err := parse([]string{"--config-file", path}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if o.log.outputs != "stderr,stdout" || o.node.InitialCluster != "m1=http://localhost:2380" {
		t.Errorf("outputs %q, initial cluster %q", o.log.outputs, o.node.InitialCluster)
	}
	if all := strings.Join(o.warnings, "\n"); !strings.Contains(all, "proxy-failure-wait") {
		t.Errorf("no warning names an ignored key: %q", all)
	}
	for _, wrong := range []string{"compact-hash-check-time: -5", "auto-compaction-retention: 1.5"} {
		if err := os.WriteFile(path, []byte(wrong+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := parse([]string{"--config-file", path}, nil); err == nil {
			t.Errorf("%q was accepted", wrong)
		}
	}
}

func TestParse_FlagsThatEtcdIgnoresAreAccepted(t *testing.T) {
	o, err := parse([]string{"--snapshot=3", "-v", "--peer-heartbeat-interval=7", "--name=m1"}, nil)
	if err != nil || o.node.Name != "m1" {
		t.Fatalf("name %q, error %v", o.node.Name, err)
	}
}

func TestParse_HostsAndOriginsOfPlainHTTP(t *testing.T) {
	o, err := parse([]string{"--host-whitelist=b,a,b", "--cors=http://a:1,https://b:2"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(o.node.HostWhitelist, " "); got != "a b" {
		t.Errorf("hosts %q", got)
	}
	if got := strings.Join(o.node.CORS, " "); got != "http://a:1 https://b:2" {
		t.Errorf("origins %q", got)
	}
	for _, wrong := range []string{"--cors=", "--cors=a", "--cors=http://a", "--cors=*,http://a:1"} {
		if _, err := parse([]string{wrong}, nil); err == nil {
			t.Errorf("%s is accepted", wrong)
		}
	}
}

// A guess that has nothing to do with the word sends the reader the wrong way: no place that guesses makes one, and
// those with a short list show it.
func TestNearest_NothingIsGuessedForAWordThatNoNameIsNear(t *testing.T) {
	rotated := []string{"--enable-log-rotation", "--log-outputs=" + filepath.Join(t.TempDir(), "log"),
		`--log-rotation-config-json={"nonsense": 1}`}
	file := func(text string) (*options, error) { return fromFile(t, text, nil, nil) }
	flags := func(args ...string) (*options, error) { return parse(args, nil) }
	for want, parsed := range map[string]func() (*options, error){
		"known are AllAlpha, AllBeta, Comp":   func() (*options, error) { return flags("--feature-gates=Foo=true") },
		"known are reuse-address, reuse-port": func() (*options, error) { return file("socket-options: {nonsense: 1}") },
		"known are compress, localtime":       func() (*options, error) { return flags(rotated...) },
		"--nonsense-key is unknown (troupe":   func() (*options, error) { return flags("--nonsense-key=1") },
		"unknown key nonsense-key=1 is ignor": func() (*options, error) { return file("nonsense-key: 1") },
	} {
		o, err := parsed()
		said := fmt.Sprint(err, o.warnings)
		if !strings.Contains(said, want) || strings.Contains(said, "did you mean") {
			t.Errorf("want %q and no guess, got %s", want, said)
		}
	}
}

func TestParse_ReportsEachMistakeOnALine(t *testing.T) {
	check := func(err error, want ...string) {
		t.Helper()
		lines := strings.Split(fmt.Sprint(err), "\n")
		for i := range want {
			if len(lines) != len(want) || !strings.Contains(lines[i], want[i]) {
				t.Fatalf("want lines with %q, got:\n%v", want, err)
			}
		}
	}
	_, err := parse(strings.Fields("--discovery-pasword secret ---x --pre-vote true --snapshot-count x --proxy=on "+
		"--election-timeout=1 --max-wals=-1 --leader-priority=-1 - --name"), []string{"ETCD_ENABLE_PPROF=x"})
	check(err, "pasword", "---x", "--pre-vote=true", "snapshot-count", `"-"`, "-name", "ETCD_ENABLE_PPROF", "--proxy",
		"--election-timeout", "--max-wals", "--leader-priority")
	_, err = parseAny(t, "{name: 5, pre-vote: 1, socket-options: {reuse-address: 1, reuse-port: 1}, max-wals: -1}")
	check(err, "name", "pre-vote", "reuse-address", "reuse-port", "max-wals")
}

func TestHelp_FitsATerminalAndHasExamplesThatParse(t *testing.T) {
	var help strings.Builder
	run([]string{"--help"}, nil, &help, &help)
	run([]string{"dev", "--help"}, nil, &help, &help)
	for line := range strings.SplitSeq(help.String(), "\n") {
		if len(line) > 80 {
			t.Errorf("too wide: %s", line)
		}
		if strings.HasPrefix(line, "  troupe --") {
			_, fs := newOptions(nil)
			if _, err := parseArguments(fs, strings.Fields(line)[1:]); err != nil {
				t.Errorf("%s: %v", line, err)
			}
		}
	}
}

func TestRedact_ShowsABackupLocationWithoutSecrets(t *testing.T) {
	for value, shown := range map[string]bool{
		"/mnt/backup": true, "backups": true, "file:///b": true, "s3://bucket/prefix": true,
		"s3://id:key@bucket": false, "s3://bucket?secret=x": false, "https://host/token": false, "AGE-SECRET-KEY-1": false,
	} {
		if got := redact("TROUPE_BACKUP_URL", value); (got == value) != shown {
			t.Errorf("%s is logged as %s", value, got)
		}
	}
}
