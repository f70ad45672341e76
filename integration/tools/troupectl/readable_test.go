//go:build slow

package troupectl

import (
	"testing"

	"troupe/integration/harness"
)

func TestLs(t *testing.T) {
	t.Parallel()
	c := troupectl(t, single(t, harness.Troupe).URL)
	for _, key := range []string{"/a", "/a/1", "/a/2/x", "/b", "top"} {
		c.ok(t, "put", key, "v")
	}
	equal(t, c.ok(t, "ls"), "/\ntop\n")
	equal(t, c.ok(t, "ls", "/"), "/a\n/a/\n/b\n")
	equal(t, c.ok(t, "ls", "/", "--limit=2", "--consistency=s"), "/a\n/a/\n")
	equal(t, c.ok(t, "ls", "/a/", "--rev=3"), "/a/1\n")
	equal(t, c.ok(t, "ls", "/none"), "")
	matches(t, c.ok(t, "ls", "-l"), `^KEYS +REVISION +VERSION +NAME\n4 +- +- +/\n- +6 +1 +top\n$`)
	equal(t, c.ok(t, "ls", "--limit=1", "-wjson"), `{"key":"Lw==","folder":true,"keys":4}`+"\n")
	c.fails(t, "future revision", "ls", "--rev=99")
}

func TestDiffAndDecoder(t *testing.T) {
	t.Parallel()
	const upper = "--decoder=tr a-z A-Z"
	c := troupectl(t, single(t, harness.Troupe).URL)
	c.ok(t, "put", "/gone", "g")
	c.ok(t, "put", "/k", "a\n\tb")
	c.ok(t, "put", "/k", "a\n\tc\r")
	c.ok(t, "del", "/gone")

	equal(t, c.ok(t, "get", "/k"), "/k\na\n\tc\r\n")
	equal(t, c.ok(t, "get", "/k", upper), "/k\nA\n\tC\r\n")
	c.start(t, "watch", "/gone", "--rev=1", upper).out.await(t, "PUT\n/gone\nG\n")
	matches(t, c.ok(t, "history", "/gone", upper), `/gone = G\n`)
	matches(t, c.ok(t, "history", "/", "--prefix", "--rev=4", "--diff"),
		`4 +PUT +/k\n    @@.*\n     a\n    -\tb\n    \+\tc\\r\n5 +DELETE +/gone\n    @@.*\n    -g\n$`)

	failed := c.run(t, "get", "/k", "--decoder=exit 3")
	equal(t, failed.Code, 1)
	equal(t, failed.Stdout, "/k\na\n\tc\r\n")
	matches(t, failed.Stderr, `/k is shown as stored.*exit status 3`)
	c.fails(t, "print text", "get", "/k", upper, "-wjson")
	c.fails(t, "needs --diff", "revert", "/k", "--to-revision=3", upper)
	c.fails(t, "print text", "revert", "/k", "--to-revision=3", upper, "-wjson") // --diff would not help

	matches(t, c.ok(t, "revert", "/", "--prefix", "--to-revision=3", "--diff", upper, "--yes"),
		`^create +/gone\n    @@.*\n    \+G\noverwrite +/k\n    @@.*\n     A\n    -\tC\\r\n    \+\tB\nFrom revision 5`)
	equal(t, c.ok(t, "get", "/", "--prefix"), "/gone\ng\n/k\na\n\tb\n")

	c.ok(t, "put", "other", "v")
	c.ok(t, "compact", "7")
	matches(t, c.ok(t, "history", "/k", "--diff"), `previous value is compacted\)\n    @@.*\n    \+a\n`)
}
