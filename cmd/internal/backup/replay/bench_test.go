package replay_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/metrics"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/replay/backuptest"
)

// BenchmarkRestore replays puts of 100 bytes to 10,000 keys, with a compaction every 50,000 entries. The peak is that
// of the live heap, above what the fixture holds.
func BenchmarkRestore(b *testing.B) {
	for _, entries := range []int{250_000, 1_000_000} {
		b.Run(fmt.Sprint("entries=", entries), func(b *testing.B) {
			a := longBackup(b, entries)
			chains, err := a.Chains(b.Context())
			must(b, err)
			plan, err := replay.Replayer{}.Choose(b.Context(), chains, replay.Target{})
			must(b, err)
			heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
			runtime.GC()
			metrics.Read(heap)
			before, peak := heap[0].Value.Uint64(), uint64(0)
			r := replay.Replayer{Backup: a, Phase: func(string) func(int64, int64) {
				return func(int64, int64) {
					metrics.Read(heap)
					peak = max(peak, heap[0].Value.Uint64())
				}
			}}
			path := filepath.Join(b.TempDir(), "db")
			cpu := cpuTime(b)
			for b.Loop() {
				_, err := r.Restore(b.Context(), plan, path, nil)
				must(b, err)
				must(b, os.Remove(path))
			}
			b.ReportMetric(float64(entries*b.N)/b.Elapsed().Seconds(), "entries/s")
			b.ReportMetric(float64(entries*b.N)/(cpuTime(b)-cpu).Seconds(), "entries/cpu-s")
			b.ReportMetric(float64(peak-before)/(1<<20), "peak-MiB")
		})
	}
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func longBackup(b *testing.B, entries int) continuous.Backup {
	store, err := objectstore.Open(b.TempDir(), "")
	must(b, err)
	h, value := backuptest.New(b, store, 1), strings.Repeat("v", 100)
	h.Base()
	requests := make([]*request, 10_000)
	for done := 0; done < entries; done += len(requests) {
		for i := range requests {
			requests[i] = backuptest.Put(fmt.Sprintf("/key/%08d", i*7919%len(requests)), value, 0)
		}
		if done%50_000 == 0 {
			requests[0] = &request{Compaction: &pb.CompactionRequest{Revision: int64(h.RestorePoint().Revision)}}
		}
		h.Apply(requests...)
		h.Segment()
	}
	must(b, h.Machine.Stop())
	return continuous.Backup{Store: store}
}
