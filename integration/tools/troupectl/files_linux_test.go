//go:build slow

package troupectl

import (
	"fmt"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

func TestFiles_ImportKeepsWhatChangesAfterTheDiff(t *testing.T) {
	t.Parallel()
	r := newRevertRig(t, harness.Troupe)
	lease := r.grant()
	r.put("/k/3", "old", clientv3.WithLease(lease))
	last := r.fill(3, "old")
	file := savedFile(t, "prefix: /k/\nkeys: {0: file, 1: file, 2: file, 3: file, 4: file}")
	p, keyboard := r.inTerminal(t, "import", file)
	p.out.await(t, revertQuestion)
	fmt.Fprintln(keyboard, "n")
	equal(t, p.exitCode(), 1)
	equal(t, r.write(), last)

	p, keyboard = r.inTerminal(t, "import", file)
	p.out.await(t, revertQuestion)
	r.put("/k/1", "client")
	r.deletePrefix("/k/2")
	r.revoke(lease)
	r.put("/k/4", "client")
	fmt.Fprintln(keyboard, "y")
	equal(t, p.exitCode(), 1)
	p.out.await(t, "a client has changed them: 4")
	equal(t, r.ok(t, "get", "/", "--prefix"), "/k/0\nfile\n/k/1\nclient\n/k/4\nclient\n")
}
