package mvcc

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

// kubernetesKey returns the i-th key of a cluster in which nine keys of ten are events, four for each pod. Keys have
// 55 to 75 bytes, and consecutive ones are far apart in the index.
func kubernetesKey(i int) (key []byte, event bool) {
	kind, pod := "events", i/4
	if i%10 == 0 {
		kind, pod = "pods", i
	}
	random := rand.NewPCG(uint64(pod), 1).Uint64()
	app := random % 5000
	key = fmt.Appendf(nil, "/registry/%s/namespace-%d/service-%d-%010x-%05x",
		kind, app%200, app, app*0x9e3779b, random>>44)
	if kind == "events" {
		key = fmt.Appendf(key, ".%016x", 0x17f8<<48+uint64(i)*833_337)
	}
	return key, kind == "events"
}

// putKubernetesKeys creates or updates so many keys in batches of ten, and publishes a state after each. A thousand
// consecutive events share a lease. The values are discarded, so that only the index stays in memory.
func putKubernetesKeys(m *Machine, keys int) {
	var commands []proto.Command
	add := func(r *pb.InternalRaftRequest) {
		commands = append(commands, proto.Command{Index: m.applied + 1 + proto.Index(len(commands)), Term: 1, Request: r})
	}
	for i := range keys {
		lease := 0x694d<<48 + int64(i/1000)
		if i%1000 == 0 {
			add(&pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: lease, TTL: 3600}})
		}
		key, event := kubernetesKey(i)
		if !event {
			lease = 0
		}
		add(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: key, Lease: lease}})
		if len(commands) >= 10 || i == keys-1 {
			m.Execute(&proto.Batch{Commands: commands})
			m.TakeOutput()
			m.State()
			m.recent.trim(m.revision)
			commands = commands[:0]
		}
	}
}

// emptyMachine returns a machine that caches no value.
func emptyMachine(tb testing.TB) *Machine {
	m := newRig(tb).m
	m.cache.Limit(0)
	return m
}

func liveHeap() (stats runtime.MemStats) {
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return stats
}

func processCPU(tb testing.TB) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		tb.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func TestHeap_AKeyTakesFewBytesAndNoObject(t *testing.T) {
	const keys = 30_000
	m := emptyMachine(t)
	before := liveHeap()
	for i, bytesMax := range []int64{100, 240, 250} {
		putKubernetesKeys(m, keys)
		m.counts = countLog{} // bounded, but large beside so few keys
		after := liveHeap()
		bytes, objects := int64(after.HeapAlloc-before.HeapAlloc), int64(after.HeapObjects-before.HeapObjects)
		t.Logf("%d versions: %d bytes and %.2f objects per key", i+1, bytes/keys, float64(objects)/keys)
		if m.keys != keys || bytes > bytesMax*keys || objects > keys/3 {
			t.Errorf("%d keys with %d versions take %d bytes in %d objects", m.keys, i+1, bytes, objects)
		}
	}
}

// BenchmarkHeap reports, per key, what the index and the lease table keep on the heap, the CPU time of one garbage
// collection, and the CPU time and allocations of the put.
func BenchmarkHeap(b *testing.B) {
	const keys = 400_000
	for b.Loop() {
		m := emptyMachine(b)
		before, start := liveHeap(), processCPU(b)
		putKubernetesKeys(m, keys)
		written := processCPU(b)
		after, collected := liveHeap(), processCPU(b)
		runtime.GC()
		b.ReportMetric(float64(processCPU(b)-collected)/keys, "gc-cpu-ns/key")
		b.ReportMetric(float64(written-start)/keys, "put-cpu-ns/key")
		b.ReportMetric(float64(after.TotalAlloc-before.TotalAlloc)/keys, "allocated-B/key")
		b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/keys, "live-B/key")
		b.ReportMetric(float64(after.HeapObjects-before.HeapObjects)/keys, "objects/key")
		runtime.KeepAlive(m)
	}
}
