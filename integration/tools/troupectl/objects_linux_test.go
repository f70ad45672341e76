//go:build slow

package troupectl

import (
	"strings"
	"testing"

	"troupe/integration/harness"
)

func TestKubernetesObjects_AreDecodedOnATerminalOrOnRequest(t *testing.T) {
	t.Parallel()
	// A Pod that lacks the three letters of its name.
	const pod = "k8s\x00\n\x09\n\x02v1\x12\x03Pod\x12\x07\n\x05\n\x03"
	s := single(t, harness.Troupe)
	c := troupectl(t, s.URL)
	for _, pair := range [][2]string{{"/pod", pod + "old"}, {"/pod", pod + "new"}, {"/cut", pod}} {
		_, err := s.Client(t).Put(t.Context(), pair[0], pair[1])
		must(t, err)
	}

	equal(t, c.ok(t, "get", "/", "--prefix"), "/cut\n"+pod+"\n/pod\n"+pod+"new\n")
	equal(t, c.ok(t, "get", "/pod", "--decode", "--decoder=tail -c3"), "/pod\nnew\n")
	c.start(t, "watch", "/pod", "--rev=1").out.await(t, pod+"old")
	c.start(t, "watch", "/pod", "--rev=1", "--decode").out.await(t, "  name: old\n")
	c.fails(t, "print text", "get", "/pod", "--decode", "-wjson")
	equal(t, c.run(t, "get", "/cut", "--decode").Code, 1)

	onTerminal := func(line, want string) {
		p, _ := c.inTerminal(t, strings.Fields(line)...)
		p.out.await(t, strings.ReplaceAll(want, "\n", "\r\n"))
		must(t, p.Wait())
	}
	for line, want := range map[string]string{
		"get /pod":            "/pod\napiVersion: v1\nkind: Pod\nmetadata:\n  name: new\n",
		"history /pod":        "/pod\n    apiVersion: v1\n    kind: Pod\n",
		"history /pod --diff": "    -  name: old\n    +  name: new\n",

		"revert /pod --to-revision=2 --dry-run --diff": "    -  name: new\n    +  name: old\n",
	} {
		equal(t, strings.Contains(c.ok(t, strings.Fields(line)...), "name:"), false)
		equal(t, strings.Contains(c.ok(t, strings.Fields(line+" --decode")...), want), true)
		onTerminal(line, want)
	}
	onTerminal("get /cut", "it is a damaged Kubernetes object")
	onTerminal("get /pod --decode=false", `k8s\x00`)
	onTerminal("get /pod --hex", `\x6b\x38\x73\x00`)
	onTerminal("get /pod -wjson", `"value":"azhz`)
}
