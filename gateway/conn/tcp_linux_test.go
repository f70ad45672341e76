package conn

import (
	"errors"
	"io"
	"os"
	"testing"
	"time"

	"troupe/gateway/internal/conntest"
)

func TestOutput_FollowsWhatTheClientReads(t *testing.T) {
	accepted, client := conntest.Pair(t)
	server := newSet(t).Add(accepted)
	written, full, block := 0, int64(0), make([]byte, 1<<20)
	for try := 0; try < 100 && full == 0; try++ {
		_ = server.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
		n, err := server.Write(block)
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal(err)
		}
		written, full = written+n, server.Output().Queued
	}
	if full == 0 {
		t.Fatal("nothing is queued")
	}
	if _, err := io.CopyN(io.Discard, client, int64(written)); err != nil {
		t.Fatal(err)
	}
	eventually(t, "all is delivered", func() bool { return server.Output() == Output{Delivered: int64(written)} })
}

func TestRoundTrip_IsKnownWhileATCPConnectionIsOpen(t *testing.T) {
	accepted, _ := conntest.Pair(t)
	server := newSet(t).Add(accepted)
	if estimate := server.RoundTrip(); estimate <= 0 {
		t.Errorf("the handshake has left an estimate of %v", estimate)
	}
	_ = server.Close()
	if estimate := server.RoundTrip(); estimate != 0 {
		t.Errorf("a closed connection has an estimate of %v", estimate)
	}
}
