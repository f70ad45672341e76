//go:build slow

package promises

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// troupectlPath returns this tree's troupectl or, when recording, the one beside the release's troupe.
func troupectlPath(t *testing.T) string {
	if *write {
		return filepath.Join(filepath.Dir(os.Getenv("TROUPE_TEST_BINARY")), "troupectl")
	}
	return harness.TroupeCtlPath(t)
}

var (
	// commandList matches the commands under a title such as "Available Commands:" or "Control access:".
	commandList    = regexp.MustCompile(`(?m)^[A-Z]\w*(?: \w+)+:\n(?:  [a-z][a-z-]* +[A-Z].*\n)+`)
	subcommandLine = regexp.MustCompile(`(?m)^  (\S+) `)
	// continuation matches the break in a flag's description that the help has wrapped.
	continuation = regexp.MustCompile(`\n {12,}`)
	// flagLine matches the short name, the long name, the placeholder for a value, and the default.
	flagLine = regexp.MustCompile(`(?m)^ +(?:(-\w), )?(--[\w-]+)(?:\[=true\|false\])?( \S+)?  .*?(?: \(default (.*)\))?$`)
)

func TestTroupectlCommands_KeepNamesFlagsAndDefaults(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	must(t, compare(t, "troupectl-flags.txt", commandTree(t)))
}

// commandTree lists a command, its flags including the global ones, and the same for its subcommands.
func commandTree(t *testing.T, command ...string) []string {
	help := harness.Run(t, harness.Command{Program: troupectlPath(t), Args: append(slices.Clone(command), "--help")})
	if help.Code != 0 {
		t.Fatalf("help of %q: %+v", command, help)
	}
	name := strings.Join(append([]string{"troupectl"}, command...), " ")
	found := []string{name}
	for _, parts := range flagLine.FindAllStringSubmatch(continuation.ReplaceAllString(help.Stdout, " "), -1) {
		line := name + " " + parts[2]
		if parts[1] != "" {
			found = append(found, line+" is "+parts[1])
		}
		if parts[3] != "" {
			line += " VALUE"
		}
		if parts[4] != "" {
			line += " default " + parts[4]
		}
		found = append(found, line)
	}
	subcommands := strings.Join(commandList.FindAllString(help.Stdout, -1), "")
	for _, parts := range subcommandLine.FindAllStringSubmatch(subcommands, -1) {
		found = append(found, commandTree(t, append(slices.Clone(command), parts[1])...)...)
	}
	return found
}

// jsonOutput collects the fields that troupectl's commands print.
type jsonOutput struct {
	t        *testing.T
	endpoint string
	found    []string
}

// try runs a command with -w json, and returns its first JSON value and its output. The command is the label of its
// fields, and args are the rest of the command line.
func (o *jsonOutput) try(command string, args ...string) (value json.RawMessage, out harness.Output) {
	global := []string{"-w", "json", "--endpoints", o.endpoint, "--dial-timeout=1m", "--command-timeout=1m"}
	run := harness.Command{Program: troupectlPath(o.t), Args: slices.Concat(global, strings.Fields(command), args)}
	if command == "watch" {
		run.Until = "\n"
	}
	out = harness.Run(o.t, run)
	if json.NewDecoder(strings.NewReader(out.Stdout)).Decode(&value) == nil {
		o.found = append(o.found, fields(o.t, command+": ", value)...)
	}
	return value, out
}

// run is try for a command that must print JSON and exit with the given code.
func (o *jsonOutput) run(code int, command string, args ...string) json.RawMessage {
	o.t.Helper()
	value, out := o.try(command, args...)
	if value == nil || out.Code != code {
		o.t.Fatalf("troupectl %s %q: want JSON and exit code %d, got %+v", command, args, code, out)
	}
	return value
}

func TestTroupectlJSON_KeepsFieldNamesAndTypes(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := startCluster(t, 1, clustertest.Options{})
	m := c.Members[0]
	o := &jsonOutput{t: t, endpoint: m.URL}
	o.keys(m)
	o.changes()
	o.leases()
	o.access()
	o.members(c)
	o.run(0, "endpoint status")
	o.run(0, "endpoint health")
	o.run(0, "endpoint hashkv")
	raiseAlarm(t, m)
	o.files()
	o.run(0, "status")
	o.run(0, "keyspace")
	stop := keepReading(t, m.Server)
	o.run(0, "clients")
	o.run(1, "doctor", "--sample=100ms")
	o.run(0, "top", "--interval=500ms")
	stop()
	o.endpoint = harness.FreeAddress(t) // nobody listens there
	o.run(1, "status", "--dial-timeout=100ms", "--command-timeout=100ms")
	o.run(1, "clients", "--dial-timeout=100ms", "--command-timeout=100ms")
	// The output of clients embeds a page whose lists vary. TestJSONFields_KeepNamesAndTypes has their fields.
	found := slices.DeleteFunc(o.found, func(line string) bool {
		return strings.Contains(line, ".shown[]") || strings.HasSuffix(line, ".mostly string")
	})
	must(t, compare(t, "troupectl-fields.txt", found))
}

func (o *jsonOutput) keys(m *clustertest.Member) {
	client, ctx := m.Client(o.t), harness.Context(o.t, waitTimeout)
	lease, err := client.Grant(ctx, 3600)
	must(o.t, err)
	for _, key := range []string{"a/b", "a/c"} {
		_, err = client.Put(ctx, key, "old", clientv3.WithLease(lease.ID))
		must(o.t, err)
	}
	o.run(0, "put", "a/b", "new", "--prev-kv", "--ignore-lease")
	o.run(0, "get", "a/", "--prefix", "--limit=1")
	o.run(0, "del", "a/b", "--prev-kv")
	o.run(0, "watch", "a/b", "--prev-kv", "--rev=4")
	o.run(0, "watch", "a/b", "--rev=5")
}

// changes looks at what keys has written. Times are left out, since a change may not have one yet.
func (o *jsonOutput) changes() {
	o.run(0, "find", "old")
	o.run(0, "history", "a/", "--prefix", "--rev=4", "--show-revert")
	o.run(0, "history --summary", "a/", "--prefix", "--rev=4")
	o.run(0, "revert", "a/", "--prefix", "--to-revision=4", "--yes")
	file := filepath.Join(o.t.TempDir(), "keys.yaml")
	must(o.t, os.WriteFile(file, []byte("prefix: file/\nkeys:\n  a: b\n"), 0o600))
	o.run(0, "import", file, "--yes")
}

func (o *jsonOutput) leases() {
	var lease struct{ ID int64 }
	must(o.t, json.Unmarshal(o.run(0, "lease grant", "3600"), &lease))
	id := fmt.Sprintf("%x", lease.ID)
	o.run(0, "put", "leased", "v", "--lease", id)
	o.run(0, "lease list")
	o.run(0, "lease timetolive", id, "--keys")
	o.run(0, "lease keep-alive", id, "--once")
	o.run(0, "lease revoke", id)
}

func (o *jsonOutput) access() {
	o.run(0, "role add", "reader")
	o.run(0, "role grant-permission", "reader", "readwrite", "a/", "--prefix")
	o.run(0, "role get", "reader")
	o.run(0, "role list")
	o.run(0, "user add", "app", "--no-password")
	o.run(0, "user grant-role", "app", "reader")
	o.run(0, "user get", "app")
	o.run(0, "user list")
	o.run(0, "auth status")
	o.run(0, "who-can", "a/b")
}

// members ends with the first member as the only one.
func (o *jsonOutput) members(c *clustertest.Cluster) {
	for _, format := range []string{"", " --hex"} {
		o.run(0, "member add"+format, "new", "--learner", "--peer-urls=http://"+harness.FreeAddress(o.t))
		o.run(0, "member list"+format)
		o.run(1, "doctor", "--sample=100ms") // a member that never started is a finding, and skips checks
		list, err := c.Members[0].Client(o.t).MemberList(harness.Context(o.t, waitTimeout))
		must(o.t, err)
		for _, m := range list.Members {
			if m.IsLearner {
				id := fmt.Sprintf("%x", m.ID)
				o.run(0, "member update"+format, id, "--peer-urls=http://"+harness.FreeAddress(o.t))
				o.run(0, "member remove"+format, id)
			}
		}
	}
	learner := c.AddLearner(o.t, harness.Troupe)
	o.run(0, "status", "--endpoints", learner.URL)
	harness.Eventually(o.t, waitTimeout, "promote the learner", func() error {
		if _, out := o.try("member promote", fmt.Sprintf("%x", learner.ID)); out.Code != 0 {
			return fmt.Errorf("%+v", out)
		}
		return nil
	})
	c.Remove(o.t, learner)
}

func (o *jsonOutput) files() {
	file, dir := filepath.Join(o.t.TempDir(), "backup.db"), filepath.Join(o.t.TempDir(), "data")
	o.run(0, "snapshot save", file)
	o.run(0, "snapshot verify", file)
	o.run(0, "snapshot restore", file, "--data-dir", dir)
	o.run(0, "data verify", dir)
	o.run(0, "data salvage", dir, "--output-dir", filepath.Join(o.t.TempDir(), "salvaged"))
	must(o.t, os.WriteFile(filepath.Join(dir, "member/snap/db"), []byte("damaged"), 0o600))
	o.run(1, "data verify", dir)
}
