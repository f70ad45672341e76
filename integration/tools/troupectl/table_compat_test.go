//go:build compat

package troupectl

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"troupe/integration/harness"
)

// varying matches what differs between two members that got the same commands. Its first group stays.
// TestFormatsEqualEtcdctl compares the IDs and sizes on one member.
var varying = regexp.MustCompile(`("(?:cluster_id|member_id|raft_term|leader|raft\w+|dbSize|dbSizeInUse|ttl)":)\d+|` +
	`("(?:ID|id|lease)":)\d{12,}|(took = |"took":")[\d.]+.?s|(remaining\()\d+|\b[0-9a-f]{12,16}\b|` +
	`("key":"(?:bC|ZS))[^"]{16,}|[\d.]+ .B, [\d.]+ .B, \d+%|(true, false, )\d+, \d+, \d+`)

var grantedLease = regexp.MustCompile(`lease (\w+) granted|"ID":(\d+)`)

// tableRun is one tool with a member of its own.
type tableRun struct{ program, format, url, dead, lease string }

func (r *tableRun) run(t *testing.T, line string) harness.Output {
	line = strings.NewReplacer("LEASE", r.lease, "URL", r.url, "DEAD", r.dead).Replace(line)
	line, input, _ := strings.Cut(line, " <<< ")
	line, endless := strings.CutSuffix(line, " &")
	command := harness.Command{Program: r.program, Stdin: strings.ReplaceAll(input, "|", "\n"),
		Args: []string{"--write-out=" + r.format, "--dial-timeout=1m", "--command-timeout=1m"}}
	if !strings.Contains(line, "--endpoints") {
		command.Args = append(command.Args, "--endpoints="+r.url)
	}
	for word := range strings.FieldsSeq(line) {
		command.Args = append(command.Args, strings.Trim(word, "'"))
	}
	if endless {
		command.Until = "\n"
	}
	out := harness.Run(t, command)
	if granted := grantedLease.FindStringSubmatch(out.Stdout); granted != nil {
		decimal, _ := strconv.ParseInt(granted[2], 10, 64) // one of the groups is empty
		r.lease = cmp.Or(granted[1], strconv.FormatInt(decimal, 16))
	}
	out.Stdout = varying.ReplaceAllString(strings.ReplaceAll(out.Stdout, r.url, "URL"), "$1$2$3$4$5$6*")
	if line == "downgrade cancel" { // the version falls some time after "downgrade enable"
		out.Stdout = strings.ReplaceAll(out.Stdout, "3.6", "3.7")
	}
	return out
}

func TestTableEqualsEtcdctl(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	table, err := os.ReadFile("testdata/etcdctl.txt")
	must(t, err)
	rows := regexp.MustCompile(`(?m)^(\d+) (.*)$`).FindAllStringSubmatch(string(table), -1)
	equal(t, len(rows) >= 100, true)
	for _, format := range []string{"simple", "json"} {
		t.Run(format, func(t *testing.T) {
			t.Parallel()
			start := func(c tool) *tableRun {
				return &tableRun{program: c.path, format: format, url: single(t, harness.Troupe).URL, dead: harness.FreeAddress(t)}
			}
			ours, theirs := start(troupectl(t)), start(etcdctl(t))
			for _, row := range rows {
				got, want := ours.run(t, row[2]), theirs.run(t, row[2])
				if got.Stdout != want.Stdout || got.Code != want.Code || strconv.Itoa(got.Code) != row[1] {
					t.Errorf("%s\ntroupectl: %#v\netcdctl:   %#v", row[0], got, want)
				}
				if noise.MatchString(got.Stderr) || strings.HasPrefix(got.Stderr, "Error: ") != (got.Code != 0) {
					t.Errorf("%s\nwant a clean error or none, got %q", row[0], got.Stderr)
				}
			}
		})
	}
}

// TestFormatsEqualEtcdctl compares byte for byte, with commands that change nothing.
func TestFormatsEqualEtcdctl(t *testing.T) {
	harness.Slow(t)
	onBoth(t, func(t *testing.T, kind harness.Kind) {
		s := single(t, kind)
		ours, theirs := troupectl(t, s.URL), etcdctl(t, s.URL)
		lease := strings.Fields(ours.ok(t, "lease", "grant", "3600"))[1]
		ours.stdin = binary
		ours.ok(t, "put", "a", "--lease", lease)
		matches(t, ours.ok(t, "put", "a", "last", "--prev-kv", "-wfields"), `"Revision" : 3\n.*\n"PrevKey" : "a"\n`)
		ours.ok(t, "role", "add", "app")
		ours.ok(t, "role", "grant-permission", "app", "read", "a", "b")
		ours.stdin = "\nget a\ndel missing\n\n\n"
		theirs.stdin = ours.stdin
		same := func(line string) {
			t.Helper()
			equal(t, ours.ok(t, strings.Fields(line)...), theirs.ok(t, strings.Fields(line)...))
		}
		for _, line := range []string{
			"get a --rev=2", "get a --rev=2 --hex", "del missing", "txn", "member list", "member list --hex", "alarm list",
			"role get app", "role list",
		} {
			same(line + " -wfields")
			same(line + " -wprotobuf")
		}
		for _, line := range []string{
			"get a --count-only", "lease list --hex", "lease keep-alive --once " + lease, "lease timetolive 1",
			"endpoint hashkv",
		} {
			same(line + " -wfields")
		}
		for _, format := range []string{"-wsimple", "-wjson", "-wfields"} {
			harness.Eventually(t, waitTimeout, "the same status, once the database is committed", func() error {
				got, want := ours.ok(t, "endpoint", "status", format), theirs.ok(t, "endpoint", "status", format)
				if got != want {
					return fmt.Errorf("got %q, want %q", got, want)
				}
				return nil
			})
		}
		for format, end := range map[string]string{"-wfields": "\"Lease\" : 0\n", "-wprotobuf": binary} {
			a, aInput := ours.typedInto(t, "watch", "-i", format)
			b, bInput := theirs.typedInto(t, "watch", "-i", format)
			fmt.Fprintln(io.MultiWriter(aInput, bInput), "watch a --rev 3 --prev-kv")
			b.out.await(t, end)
			a.out.await(t, end)
			harness.Eventually(t, waitTimeout, "equal events", func() error {
				return errors.Join(a.out.has(b.out.String()), b.out.has(a.out.String()))
			})
		}
	})
}

func TestLockIsSharedWithEtcdctl(t *testing.T) {
	harness.Slow(t)
	onBoth(t, func(t *testing.T, kind harness.Kind) {
		s := single(t, kind)
		ours, theirs := troupectl(t, s.URL), etcdctl(t, s.URL)
		holder := ours.start(t, "lock", "l", longTTL)
		holder.out.await(t, "l/")
		for _, c := range []tool{theirs, ours} {
			next := c.start(t, "lock", "l", longTTL)
			awaitContenders(t, ours, 2)
			equal(t, next.out.String(), "")
			must(t, holder.Process.Signal(os.Interrupt))
			next.out.await(t, "l/")
			holder = next
		}
	})
}
