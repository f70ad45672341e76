//go:build slow

package troupectl

import (
	"fmt"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"troupe/integration/harness"
)

// BenchmarkRevert overwrites 100,000 keys of 256 bytes, and reports the seconds of that and of its revert:
//
//	go test -tags slow ./integration/tools/troupectl -run '^$' -bench Revert -benchtime 1x -v
func BenchmarkRevert(b *testing.B) {
	const keys = 100_000
	for _, load := range []struct{ writers, keysPerTxn int }{{16, 1}, {256, 1}, {1, 125}} {
		b.Run(fmt.Sprintf("writers=%d/keysPerTxn=%d", load.writers, load.keysPerTxn), func(b *testing.B) {
			s := harness.Start(b, harness.Options{})
			client := s.Client(b)
			write := func(value string) {
				var group errgroup.Group
				for w := range load.writers {
					group.Go(func() (err error) {
						for first := w * load.keysPerTxn; first < keys && err == nil; first += load.writers * load.keysPerTxn {
							ops := make([]clientv3.Op, load.keysPerTxn)
							for i := range ops {
								ops[i] = clientv3.OpPut(fmt.Sprintf("/k/%06d", first+i), value)
							}
							_, err = client.Txn(b.Context()).Then(ops...).Commit()
						}
						return err
					})
				}
				if err := group.Wait(); err != nil {
					b.Fatal(err)
				}
			}
			write(strings.Repeat("a", 256))
			revert := harness.Command{Program: harness.TroupeCtlPath(b), Args: []string{
				"revert", "/k/", "--prefix", "--yes", "--endpoints", s.URL, toRevision(int64(1 + keys/load.keysPerTxn)),
			}}
			var writing, reverting time.Duration
			for b.Loop() {
				began := time.Now()
				write(strings.Repeat("b", 256))
				writing += time.Since(began)
				began = time.Now()
				out := harness.Run(b, revert)
				reverting += time.Since(began)
				b.Log(out.Stderr)
				if !strings.Contains(out.Stdout, fmt.Sprintln("Keys reverted:", keys)) {
					b.Fatal("not all keys were reverted")
				}
			}
			b.ReportMetric(writing.Seconds()/float64(b.N), "write-s")
			b.ReportMetric(reverting.Seconds()/float64(b.N), "revert-s")
		})
	}
}
