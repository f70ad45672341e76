//go:build slow

package troupectl

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

// Each way of reading a large value must outweigh more frequent small writes. Counts expire, so each attempt makes
// its own load.
func TestLoad_TheReaderOfLargeListsRanksFirst(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s := single(t, harness.Troupe)
	c, writer, reader, ctx := troupectl(t, s.URL), s.Client(t), pb.NewKVClient(s.Conn(t)), harness.Context(t, waitTimeout)
	for _, key := range []string{"/big/range/k", "/big/stream/k", "/big/json/k"} {
		_, err := writer.Put(ctx, key, strings.Repeat("v", 900_000))
		must(t, err)
	}
	makeLoad := func() {
		for range 10 {
			_, err := writer.Put(ctx, "/small/\x1b[2J/k", "v")
			must(t, err)
		}
		for range 5 {
			_, err := reader.Range(ctx, &pb.RangeRequest{Key: []byte("/big/range/"), RangeEnd: []byte("/big/range0")})
			must(t, err)
		}
		readStream(t, reader, "/big/stream/k")
		response, err := http.Post(s.URL+"/v3/kv/range", "", strings.NewReader(`{"key":"L2JpZy9qc29uL2s="}`))
		must(t, err)
		_, err = io.Copy(io.Discard, response.Body)
		must(t, errors.Join(err, response.Body.Close()))
	}
	for command, want := range map[string]string{
		"clients": `(?s)key prefix +mostly\n[^\n]* /big/range/ +127.0.0.1\n.*"/small/\\x1b.*` +
			`connection +mostly\n[^\n]* /big/range/\n`,
		"top": `(?s)KEY PREFIX\n[^\n]* /big/range/, mostly 127.*` +
			`CONNECTION\n[^\n]*mostly /big/range/\n`,
		"top --view=prefixes --sort=calls": `KEY PREFIX\n.*"/small/\\x1b`,
	} {
		harness.Eventually(t, waitTimeout, command, func() error {
			makeLoad()
			if out := c.ok(t, strings.Fields(command)...); !regexp.MustCompile(want).MatchString(out) {
				return errors.New(out)
			}
			return nil
		})
	}
	events := writer.Watch(ctx, "/big/watch/", clientv3.WithPrefix(), clientv3.WithRev(1))
	harness.Eventually(t, waitTimeout, "the bytes of every kind of read", func() error {
		_, err := writer.Put(ctx, "/big/watch/k", strings.Repeat("v", 900_000))
		must(t, err)
		must(t, new(<-events).Err())
		makeLoad()
		var frame struct {
			Load struct {
				Prefixes []struct {
					Name string
					In   float64 `json:"received_bytes_per_second"`
					Out  float64 `json:"sent_bytes_per_second"`
				}
			}
		}
		must(t, json.Unmarshal([]byte(c.ok(t, "top", "-wjson")), &frame))
		large := 0
		for _, p := range frame.Load.Prefixes {
			if p.In > 0 && p.Out >= 90_000 {
				large++
			}
		}
		if large != 4 {
			return fmt.Errorf("%+v", frame)
		}
		return nil
	})
	matches(t, c.ok(t, "doctor", "--max-fsync=1h", "--max-pause=1h", "--sample=1ms"),
		`passed: .*load.*\nNo check failed`)
	matches(t, c.ok(t, "status"), ` troupe \d`)
}

func readStream(t *testing.T, kv pb.KVClient, key string) {
	stream, err := kv.RangeStream(harness.Context(t, waitTimeout), &pb.RangeRequest{Key: []byte(key)})
	for err == nil {
		_, err = stream.Recv()
	}
	if !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
}
