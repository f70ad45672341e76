//go:build long

package parity

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/integration/harness"
	"troupe/integration/harness/cgroup"
)

var draws = flag.Int("parity.draws", 3, "how many draws etcd must serve with memory to spare")

const (
	// neighbourVariable makes the test binary a process that holds so many MiB.
	neighbourVariable = "TROUPE_PARITY_NEIGHBOUR"
	// sparePercent is the part of the limit below which etcd has memory to spare.
	sparePercent = 80
)

// TestParity_InMemory requires that troupe serves what etcd serves with memory to spare.
func TestParity_InMemory(t *testing.T) {
	memoryContainer(t, 1) // skips without a cgroup
	harness.Peer(t, "etcd")
	first := cmp.Or(*seed, 1)
	counted, drawn := 0, 0
	for ; counted < *draws && drawn < 10**draws; drawn++ {
		seed := first + uint64(drawn)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			d := drawMemory(seed)
			theirs, err := d.run(t, harness.Etcd)
			if err != nil || !d.spares(theirs) {
				t.Logf("%+v: not counted: etcd at %d MiB: %v", d, theirs>>20, err)
				return
			}
			counted++
			ours, err := d.run(t, harness.Troupe)
			t.Logf("%+v: peaks of %d / %d MiB", d, ours>>20, theirs>>20)
			if err != nil {
				t.Errorf("%v\nreplay: just campaign memory seed=%d draws=1", err, seed)
			}
		})
	}
	t.Logf("etcd had memory to spare in %d of %d draws", counted, drawn)
	if counted < *draws {
		t.Errorf("that is fewer than %d", *draws)
	}
}

func (d memoryDraw) spares(peak int) bool { return peak < d.limitMiB<<20*sparePercent/100 }

// run plays a draw in a new container, and returns the server's peak of anonymous memory.
func (d memoryDraw) run(t *testing.T, kind harness.Kind) (peak int, err error) {
	prefix := memoryContainer(t, d.limitMiB)
	startNeighbour(t, prefix, d.neighbourMiB)
	// A short raft log and small commits keep etcd's peak low, so that larger draws count.
	server := harness.Start(t, harness.Options{Kind: kind, Prefix: prefix, Args: []string{"--snapshot-count=10",
		"--snapshot-catchup-entries=5", "--backend-batch-interval=20ms",
		"--heartbeat-interval=10", "--election-timeout=100"}})
	ctx, stop := context.WithTimeout(t.Context(), runTimeout)
	var sampling sync.WaitGroup
	sampling.Go(func() {
		for actors.Pause(ctx, 5*time.Millisecond) == nil {
			peak = max(peak, anonymousBytes(server.Pid()))
			if kind == harness.Etcd && !d.spares(peak) {
				stop()
			}
		}
	})
	conn := server.Conn(t)
	client := drawClient{memoryDraw: d, ctx: ctx, server: server, conn: conn, kv: pb.NewKVClient(conn)}
	err = client.play()
	if err == nil { // a hash waits for the commit, which needs memory too
		_, err = pb.NewMaintenanceClient(conn).Hash(ctx, &pb.HashRequest{})
	}
	stop()
	sampling.Wait()
	return peak, err
}

// anonymousBytes is 0 for a process that has ended.
func anonymousBytes(pid int) int {
	var size, resident, ofFiles int
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	_, _ = fmt.Sscan(string(text), &size, &resident, &ofFiles)
	return (resident - ofFiles) * os.Getpagesize()
}

// memoryContainer returns the words that make a command run in a new cgroup.
func memoryContainer(t *testing.T, mebibytes int) []string {
	prefix, remove, err := cgroup.Container(mebibytes << 20)
	if errors.Is(err, cgroup.ErrUnavailable) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := remove(); err != nil {
			t.Error(err)
		}
	})
	return prefix
}

// startNeighbour returns when a process holds that memory, which it does until the test ends.
func startNeighbour(t *testing.T, prefix []string, mebibytes int) {
	if mebibytes == 0 {
		return
	}
	program, err := os.Executable()
	cmd := exec.CommandContext(t.Context(), prefix[0], append(prefix[1:], program)...)
	cmd.Env = []string{fmt.Sprint(neighbourVariable, "=", mebibytes)}
	_, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(err, inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the context kills it
	if _, err := out.Read(make([]byte, 1)); err != nil {
		t.Fatalf("the neighbour: %v", err)
	}
}

// neighbourChild holds memory until its input ends.
func neighbourChild(text string) error {
	mebibytes, err := strconv.Atoi(text)
	if err != nil {
		return err
	}
	held := bytes.Repeat([]byte{1}, mebibytes<<20)
	fmt.Println("ready")
	_, err = io.Copy(io.Discard, os.Stdin)
	runtime.KeepAlive(held)
	return err
}
