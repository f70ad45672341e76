package objectstore_test

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/s3test"
)

// slowConn moves 8 KiB a second.
type slowConn struct{ net.Conn }

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), 4096)])
	time.Sleep(time.Duration(n) * time.Second / 8192)
	return n, err
}

func (c slowConn) Write(p []byte) (int, error) {
	for chunk := range slices.Chunk(p, 4096) {
		time.Sleep(time.Duration(len(chunk)) * time.Second / 8192)
		if _, err := c.Conn.Write(chunk); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

func TestS3_SlowLinkIsNoStall(t *testing.T) {
	t.Parallel()
	f := s3test.NewFake(t)
	s := open(t, f.URL(""))
	objectstore.SetTimes(s, 10*time.Second, time.Millisecond)
	objectstore.SetDial(s, func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			if request, err := http.ReadRequest(bufio.NewReader(slowConn{server})); err == nil {
				recorder := httptest.NewRecorder()
				f.ServeHTTP(recorder, request)
				response := recorder.Result()
				defer response.Body.Close()
				response.Close = true
				_ = response.Write(slowConn{server})
			}
		}()
		return client, nil
	})
	synctest.Test(t, func(t *testing.T) {
		data, start := randomBytes(1<<20), time.Now()
		must(t, s.Create(t.Context(), "1", data))
		wantObject(t, s, "1", 1<<30, data)
		if requests, _ := f.Counts(); requests != 2 || time.Since(start) < 4*time.Minute {
			t.Fatalf("%d requests took %v", requests, time.Since(start))
		}
	})
}
