//go:build compat

package troupectl

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"troupe/integration/harness"
)

const binary = "a\x00\xff\x1b[2J\r\n\u009b\n"

func TestOutputEqualsEtcdctl(t *testing.T) {
	onBoth(t, func(t *testing.T, kind harness.Kind) {
		s := single(t, kind)
		ours, theirs := troupectl(t, s.URL), etcdctl(t, s.URL)
		ours.stdin, theirs.stdin = binary, binary
		lease := strings.Fields(theirs.ok(t, "lease", "grant", "3600"))[1]
		// The script leaves no keys behind, so both tools start from the same state.
		write := func(c tool) (out string) {
			for _, line := range []string{
				"put a 1", "put a 2 --prev-kv", "put b", "put -- c -1", "put c --ignore-value --prev-kv --lease " + lease,
				"put c 3 --ignore-lease", "put d/1 x", "put d/2 y", "put e z", "del missing", "del a c --range --prev-kv",
				"del d/ --prefix --prev-kv --hex", "del c --from-key --prev-kv",
			} {
				out += c.ok(t, strings.Fields(line)...)
			}
			return out
		}
		equal(t, write(ours), write(theirs))
		for _, line := range []string{
			"a", "b --print-value-only", "b --hex", "missing", "a d", "d/ --prefix --keys-only", "b --from-key --limit 2",
			"a z --sort-by value --order descend", "a z --min-mod-rev 4 --max-mod-rev 8", "a z --stream", "a z -w json",
			"a z --min-create-rev 4 --max-create-rev 5", "a --consistency s",
		} {
			args := strings.Fields("get --rev 10 " + line)
			equal(t, ours.ok(t, args...), theirs.ok(t, args...))
		}
		equal(t, ours.ok(t, "get", "b", "--rev=10", "--print-value-only"), binary+"\n")
		equal(t, ours.ok(t, "get", "", "--prefix", "--rev=10", "--count-only"), "6\n")
		matches(t, ours.ok(t, "get", "c", "--rev=10", "-wjson"), `"lease":\d+`)
		matches(t, ours.ok(t, "put", "y", "end", "-wjson"), `^\{"header":.*"revision":26`)
		for _, w := range []struct {
			last string
			args []string
		}{
			{"end\n", []string{"watch", "a", "z", "--rev=1", "--prev-kv"}},
			{"}\n", []string{"watch", "y", "--rev=1", "-wjson"}},
			{"\"end\"\n", []string{"watch", "y", "--rev=1", "--", "/bin/sh", "-c",
				"echo $ETCD_WATCH_REVISION $ETCD_WATCH_EVENT_TYPE $ETCD_WATCH_KEY $ETCD_WATCH_VALUE"}},
		} {
			a, b := ours.start(t, w.args...), theirs.start(t, w.args...)
			a.out.await(t, w.last)
			b.out.await(t, w.last)
			equal(t, a.out.String(), b.out.String())
		}
		compareMembers(t, ours, theirs)
	})
}

func compareMembers(t *testing.T, ours, theirs tool) {
	second := "--peer-urls=http://" + harness.FreeAddress(t)
	change := func(c tool) string {
		// etcd derives the ID from the URL and the current second, and refuses one that was removed.
		first := "http://" + harness.FreeAddress(t)
		out := strings.ReplaceAll(c.ok(t, "member", "add", "new", "--learner", "--peer-urls="+first), first, "URL")
		id := strings.Fields(out)[1]
		out += c.ok(t, "member", "update", id, second)
		for _, line := range []string{"member list", "member list -wjson", "member list -wjson --hex"} {
			equal(t, ours.ok(t, strings.Fields(line)...), theirs.ok(t, strings.Fields(line)...))
		}
		equal(t, ours.ok(t, "__complete", "member", "remove", id[:10]), id+"\tunstarted\n:4\n")
		ours.fails(t, "let it catch up", "member", "promote", id)
		out += c.ok(t, "member", "remove", id)
		ours.fails(t, "member list", "member", "remove", id)
		ours.fails(t, "member list", "member", "remove", "nobody")
		// The new ID depends on the time, and decides the order in ETCD_INITIAL_CLUSTER.
		parts := regexp.MustCompile(`[",]`).Split(strings.ReplaceAll(out, fmt.Sprintf("%16s", id), "ID"), -1)
		slices.Sort(parts)
		return strings.Join(parts, "|")
	}
	equal(t, change(ours), change(theirs))
}

func TestMakeMirror(t *testing.T) {
	t.Parallel()
	servers := []*harness.Server{single(t, harness.Troupe), single(t, harness.Etcd)}
	for i, from := range servers {
		to, prefix := servers[1-i], from.Kind.String()+"/"
		source, mirror := troupectl(t, from.URL), troupectl(t, to.URL)
		mirrored := func(want string) {
			harness.Eventually(t, waitTimeout, "the mirror of "+prefix, func() error {
				if got := mirror.ok(t, "get", prefix, "--prefix"); got != want {
					return fmt.Errorf("got %q, want %q", got, want)
				}
				return nil
			})
		}
		source.stdin = binary
		source.ok(t, "put", prefix+"a")
		source.ok(t, "put", prefix+"b", "old")
		etcdctl(t, from.URL).start(t, "make-mirror", "--prefix", prefix, to.URL)
		mirrored(prefix + "a\n" + binary + "\n" + prefix + "b\nold\n")
		source.ok(t, "del", prefix+"a")
		source.ok(t, "put", prefix+"b", "new")
		source.ok(t, "put", prefix+"c")
		mirrored(prefix + "b\nnew\n" + prefix + "c\n" + binary + "\n")
	}
}
