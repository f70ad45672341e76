//go:build slow

package console

import (
	"context"
	"fmt"
	"html"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

const (
	benchKeys       = 1_000_000
	benchTxnKeys    = 2000
	writers         = 50
	writesPerSecond = 1000
)

var benchValue = strings.Repeat("v", 100)

// BenchmarkMillionKeys loads pages while a client overwrites random keys, and an open tab follows all of them. The
// time is that of the whole HTTP response. integration/bench/README.md has the command and the results.
func BenchmarkMillionKeys(b *testing.B) {
	b.Run("flat", func(b *testing.B) {
		benchPages(b, func(i int) string { return fmt.Sprintf("/data/%07d", i) })
	})
	b.Run("folders", func(b *testing.B) {
		benchPages(b, func(i int) string { return fmt.Sprintf("/data/%05d/%02d", i/100, i%100) })
	})
}

// BenchmarkFind searches a million values of 256 bytes for a text that only the last one has. The console's time is
// that of all its pages.
func BenchmarkFind(b *testing.B) {
	key := func(i int) string { return fmt.Sprintf("/data/%05d/%02d", i/100, i%100) }
	server, client := startFilled(b, key, strings.Repeat("Upstream: db-2.internal:5432/ab\n", 8))
	store{client, b}.put(key(benchKeys-1), "Upstream: db-1.internal")
	program := harness.TroupeCtlPath(b)
	for _, line := range []string{"db-1.internal", "-i DB-1.internal", "-E db-[01].internal"} {
		b.Run(line, func(b *testing.B) {
			var kibibytes float64
			for b.Loop() {
				process := exec.CommandContext(b.Context(), program, strings.Fields("find "+line)...)
				process.Env = []string{"ETCDCTL_ENDPOINTS=" + server.URL}
				out, err := process.Output()
				must(b, err)
				must(b, contains(string(out), key(benchKeys-1)))
				kibibytes = max(kibibytes, float64(process.ProcessState.SysUsage().(*syscall.Rusage).Maxrss))
			}
			b.ReportMetric(kibibytes/1024, "peak-MiB")
		})
	}
	b.Run("console", func(b *testing.B) {
		u := startUI(b, "--endpoints="+server.URL)
		var slowest time.Duration
		for b.Loop() {
			var page httpResult
			for next := "find?q=db-1.internal"; next != ""; next = page.nextPage() {
				began := time.Now()
				page = u.get(next).is(http.StatusOK)
				slowest = max(slowest, time.Since(began))
			}
			page.is(http.StatusOK, "key="+key(benchKeys-1))
		}
		b.ReportMetric(slowest.Seconds()*1000, "max-ms/page")
		reportPeak(b, u)
	})
}

func startFilled(b *testing.B, key func(int) string, value string) (*harness.Server, *clientv3.Client) {
	server := harness.Start(b, harness.Options{Args: []string{fmt.Sprint("--max-txn-ops=", benchTxnKeys)}})
	client := server.Client(b)
	for first := 0; first < benchKeys; first += benchTxnKeys {
		var puts []clientv3.Op
		for i := range benchTxnKeys {
			puts = append(puts, clientv3.OpPut(key(first+i), value))
		}
		_, err := client.Txn(b.Context()).Then(puts...).Commit()
		must(b, err)
	}
	return server, client
}

func benchPages(b *testing.B, key func(int) string) {
	server, client := startFilled(b, key, benchValue)
	loaded := store{client, b}.put(key(0), benchValue)
	u := startUI(b, "--endpoints="+server.URL)
	keepOpen(b, u, "keys?prefix=/")
	written := keepWriting(b, pb.NewKVClient(server.Conn(b)), key)
	random := rand.New(rand.NewPCG(1, 1))
	var times []time.Duration
	for b.Loop() {
		some := key(random.IntN(benchKeys))
		for _, page := range []string{
			"keys?prefix=/", "keys?prefix=/data/", "keys?prefix=/data/&from=" + some,
			fmt.Sprint("keys?prefix=/data/&rev=", loaded), "key?key=" + some,
		} {
			began := time.Now()
			u.get(page).is(http.StatusOK, "!stopped after a second")
			times = append(times, time.Since(began))
		}
	}
	slices.Sort(times)
	b.ReportMetric(times[len(times)/2].Seconds()*1000, "median-ms/page")
	b.ReportMetric(times[len(times)-1].Seconds()*1000, "max-ms/page")
	b.ReportMetric(float64(written.Load())/b.Elapsed().Seconds(), "writes/s")
	reportPeak(b, u)
}

func reportPeak(b *testing.B, u *ui) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", u.process.Process.Pid))
	must(b, err)
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	var kibibytes float64
	_, err = fmt.Sscan(peak, &kibibytes)
	must(b, err)
	b.ReportMetric(kibibytes/1024, "peak-MiB")
}

// keepOpen reads a page's updates until the benchmark ends.
func keepOpen(b *testing.B, u *ui, page string) {
	live := regexp.MustCompile(`data-live="(.*?)"`).FindStringSubmatch(u.get(page).body)[1]
	socket, _, err := websocket.Dial(b.Context(), u.link+html.UnescapeString(live), nil)
	must(b, err)
	repeat(b, func(ctx context.Context) error {
		_, _, err := socket.Read(ctx)
		return err
	})
}

func keepWriting(b *testing.B, kv pb.KVClient, key func(int) string) *atomic.Int64 {
	var written atomic.Int64
	for writer := range writers {
		random := rand.New(rand.NewPCG(2, uint64(writer)))
		due := time.Now().Add(time.Duration(writer) * time.Second / writesPerSecond)
		repeat(b, func(ctx context.Context) error {
			time.Sleep(time.Until(due))
			due = due.Add(writers * time.Second / writesPerSecond)
			_, err := kv.Put(ctx, &pb.PutRequest{Key: []byte(key(random.IntN(benchKeys))), Value: []byte(benchValue)})
			written.Add(1)
			return err
		})
	}
	return &written
}

// repeat runs a step in the background until the benchmark ends.
func repeat(b *testing.B, step func(context.Context) error) {
	var running sync.WaitGroup
	b.Cleanup(running.Wait)
	ctx := b.Context()
	running.Go(func() {
		for ctx.Err() == nil {
			if err := step(ctx); err != nil && ctx.Err() == nil {
				b.Error(err)
				return
			}
		}
	})
}
