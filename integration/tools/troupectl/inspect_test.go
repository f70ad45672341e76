//go:build slow

package troupectl

import (
	"fmt"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

func TestInspectionAndCompletion(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s := single(t, harness.Troupe)
	c, client := troupectl(t, s.URL), s.Client(t)
	for batch := range 5 {
		var puts []clientv3.Op
		for i := range 100 {
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("/app/many/%d-%d", batch, i), "v"))
		}
		_, err := client.Txn(harness.Context(t, waitTimeout)).Then(puts...).Commit()
		must(t, err)
	}
	for _, key := range []string{"/app/name", "/app/$(true)", "/app/two\nlines", "/other/x"} {
		c.ok(t, "put", key, "v")
	}
	equal(t, c.ok(t, "__complete", "get", ""), "/\n:6\n")
	equal(t, c.ok(t, "__complete", "del", "/app/"), "/app/many/\n/app/name\n:6\n")
	equal(t, strings.Count(c.ok(t, "__complete", "get", "/app/many/"), "/app/many/"), 500)
	down := harness.FreeAddress(t)
	equal(t, troupectl(t, down).ok(t, "__complete", "watch", "--endpoints", s.URL, "/app/n"), "/app/name\n:4\n")
	equal(t, troupectl(t, down).ok(t, "__complete", "get", "--dial-timeout=10ms", ""), ":4\n")
	matches(t, c.ok(t, "completion", "bash"), "__start_troupectl")
	matches(t, c.ok(t, "--version"), `^troupectl version \d+\.\d+\.\d+ \(commit `)

	partly := troupectl(t, down, s.URL)
	matches(t, partly.ok(t, "keyspace"), `/app/many/`)
	matches(t, c.ok(t, "keyspace", "/other", "--depth=1", "-wjson"), `"prefixes":\[\{"prefix":"/other/"[^{]*\}\]`)
	c.start(t, "watch", "/other/", "--prefix", "--rev=1").out.await(t, "v\n")
	matches(t, c.ok(t, "clients", "--cluster"), `/other/\*`)
	matches(t, c.ok(t, "member", "list", "-wtable"), `^ID +STATUS.*\n\w+ +started`)
	out := partly.run(t, "status", "-wjson")
	equal(t, out.Code, 1)
	matches(t, out.Stdout, `"Error":".*nobody is listening.*"revision":10.*"Role":"leader","Quorum":true`)
}
