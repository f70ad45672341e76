//go:build slow

package troupectl

import (
	"fmt"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

const revertQuestion = "Apply this plan? [y/N] "

func TestRevert_AsksAndGuards(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	r := newRevertRig(t, harness.Troupe)
	lease := r.grant()
	r.put("/k/leased", "good", clientv3.WithLease(lease))
	target := toRevision(r.fill(4, "good"))
	r.fill(5, "bad")
	r.deletePrefix("/k/leased")
	last := r.deletePrefix("/k/0")
	for _, typed := range []string{"\n", "no\n", "\x03", "\x04"} {
		p, keyboard := r.inTerminal(t, "revert", "/k/", "--prefix", target)
		p.out.await(t, revertQuestion)
		fmt.Fprint(keyboard, typed)
		equal(t, p.exitCode(), 1)
	}
	equal(t, r.write(), last)

	p, keyboard := r.inTerminal(t, "revert", "/k/", "--prefix", target)
	p.out.await(t, revertQuestion)
	r.put("/k/0", "new")
	r.put("/k/1", "new")
	r.deletePrefix("/k/2")
	r.put("/k/4", "new")
	r.revoke(lease)
	before := r.state("", 0)
	fmt.Fprintln(keyboard, "y")
	equal(t, p.exitCode(), 0)
	p.out.await(t, fmt.Sprint("--keep-after=", r.write()))
	matches(t, p.out.String(), `Reverting: 6 of 6 keys.*keep +/k/0\s+keep +/k/1\s+keep +/k/2\s+keep +/k/4\s+`+
		`skip +/k/leased\s+Keys reverted: 1\s`)
	equal(t, r.ok(t, "get", "/", "--prefix"), "/k/0\nnew\n/k/1\nnew\n/k/3\ngood\n/k/4\nnew\n")
	r.paste(printedCommand(t, p.out.String(), "To undo"))
	r.expect("", before)
}

func TestRevert_ContinuesAfterASignal(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	r := newRevertRig(t, harness.Troupe)
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGKILL} {
		target := r.fill(2000, "good")
		events := r.client.Watch(harness.Context(t, 3*waitTimeout), "/k/0", clientv3.WithRev(r.deletePrefix("/k/")+1))
		p := r.start(t, "revert", "/k/", "--prefix", "-y", toRevision(target), "--max-txn-ops=1")
		<-events
		must(t, p.Process.Signal(signal))
		p.exitCode() // any, since the run may have finished first
		reverted := len(r.state("", 0))
		t.Logf("%v after %d keys", signal, reverted)
		if signal == syscall.SIGINT {
			matches(t, p.out.String(), fmt.Sprintf(`Keys reverted: %d\n(?s:.*)To undo`, reverted))
		}

		want := r.state("", target)
		for _, key := range []string{"/k/0", "/k/999", "/k/new"} {
			r.put(key, "later")
			want[key] = keyState{value: "later"}
		}
		r.paste(printedCommand(t, p.err.String(), "continue with"))
		r.expect("", want)
	}
}
