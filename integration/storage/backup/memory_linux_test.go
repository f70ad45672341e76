//go:build long

package backup

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

var megabytes = flag.Int64("backup.megabytes", 400, "database size for TestMemory")

// anonymousMB is a process's resident anonymous memory: heap with garbage, stacks and runtime, but not the page cache
// behind a mapped database.
func anonymousMB(pid int) int {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // gone once the process has exited
	_, field, _ := strings.Cut(string(status), "RssAnon:")
	var kibibytes int
	_, _ = fmt.Sscan(field, &kibibytes)
	return kibibytes * 1024 / 1e6
}

// watchMemory samples anonymousMB. The function it returns checks the peak.
func watchMemory(t *testing.T, what string, pid int) (check func()) {
	result, began := make(chan int), time.Now()
	go func() {
		for peak := 0; ; {
			peak = max(peak, anonymousMB(pid))
			select {
			case result <- peak:
				return
			case <-time.After(5 * time.Millisecond):
			}
		}
	}()
	return func() {
		peak := <-result
		t.Logf("%s: peak %d MB, %.0f s", what, peak, time.Since(began).Seconds())
		if peak == 0 || peak >= 200 {
			t.Errorf("%s: want a peak under 200 MB", what)
		}
	}
}

func TestMemory(t *testing.T) {
	const noQuota = "--quota-backend-bytes=-1"
	s := harness.Start(t, harness.Options{Args: []string{noQuota, "--snapshot-count=50"}})
	client, keys := s.Client(t), 0
	for ; int64(keys*len(value)) < *megabytes*1e6; keys += 50 {
		var puts []clientv3.Op
		for i := range 50 {
			puts = append(puts, clientv3.OpPut(fmt.Sprint("key-", keys+i), value))
		}
		_, err := client.Txn(harness.Context(t, timeout)).Then(puts...).Commit()
		must(t, err)
	}
	t.Logf("%d keys with values of %d bytes", keys, len(value))
	s.Terminate(t) // a restart drops the memory that the load has left
	s.Start(t)
	program, dir := harness.TroupeCtlPath(t), t.TempDir()
	run := func(what string, args ...string) {
		cmd := exec.CommandContext(harness.Context(t, 10*timeout), program, args...)
		cmd.Stdout, cmd.Stderr, cmd.Env = t.Output(), t.Output(), []string{}
		must(t, cmd.Start())
		defer watchMemory(t, what, cmd.Process.Pid)()
		must(t, cmd.Wait())
	}
	// How much garbage the reading of the WAL leaves depends on the collector's timing. A calm member returns it.
	harness.Eventually(t, 3*timeout, "under 150 MB before the save", func() error {
		if held := anonymousMB(s.Pid()); held >= 150 {
			return fmt.Errorf("the member holds %d MB", held)
		}
		return nil
	})
	check := watchMemory(t, "member during the save", s.Pid())
	run("save", "snapshot", "save", dir+"/backup.db", "--endpoints", s.URL)
	check()
	s.Terminate(t)
	must(t, os.RemoveAll(s.Dir))
	run("restore", restoreArgs(dir+"/backup.db", s)...)
	s.SetArgs(noQuota, "--backup-dir", dir)
	s.Start(t)
	check = watchMemory(t, "member during a scheduled backup", s.Pid())
	equal(t, "scheduled backup", s.Log().Wait(harness.Context(t, 10*timeout), "saved a scheduled backup"), true)
	check()
	wantKey(t, s, fmt.Sprint("key-", keys-1))
}
