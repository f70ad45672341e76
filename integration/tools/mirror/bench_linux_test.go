//go:build compat

package mirror

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

// BenchmarkCopy copies keys with values of 256 bytes from one member to an empty one. It reports the time until the
// last key has arrived, and the tool's peak resident memory:
//
//	go test -tags slow,compat ./integration/tools/mirror -run '^$' -bench Copy -benchtime 1x
func BenchmarkCopy(b *testing.B) {
	b.Run("etcdctl-100k", func(b *testing.B) { measureCopy(b, harness.Peer(b, "etcdctl"), 100_000) })
	b.Run("troupectl-100k", func(b *testing.B) { measureCopy(b, harness.TroupeCtlPath(b), 100_000) })
	b.Run("troupectl-1M", func(b *testing.B) { measureCopy(b, harness.TroupeCtlPath(b), 1_000_000) })
}

func measureCopy(b *testing.B, program string, keys int) {
	const keysPerTxn = 125
	name := func(i int) string { return fmt.Sprintf("/app/%07d", i) }
	value := strings.Repeat("v", 256)
	source := startStore(b, harness.Troupe)
	for first := 0; first < keys; first += keysPerTxn {
		group := pairs{}
		for i := range keysPerTxn {
			group[name(first+i)] = value
		}
		source.put(b, group)
	}
	var took time.Duration
	var peak float64
	for b.Loop() {
		destination := startStore(b, harness.Troupe)
		last := destination.client.Watch(harness.Context(b, 8*waitTimeout), name(keys-1), clientv3.WithRev(1))
		began := time.Now()
		p := startProgram(b, program, source.URL, destination.URL, "--prefix=/app/")
		<-last
		took += time.Since(began)
		peak = max(peak, peakMiB(b, p))
		if copied := destination.get(b, "/app/", clientv3.WithCountOnly()).Count; copied != int64(keys) {
			b.Fatalf("%d keys were copied", copied)
		}
		p.kill()
		destination.Close()
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(took.Seconds()/float64(b.N), "copy-s")
	b.ReportMetric(peak, "peak-MiB")
}

func peakMiB(b *testing.B, p process) float64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Process.Pid))
	must(b, err)
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kib float64
	_, err = fmt.Sscan(rest, &kib)
	must(b, err)
	return kib / 1024
}
