package conn

import (
	"errors"
	"io"
	"os"
	"testing"
	"time"

	"troupe/gateway/internal/conn/conntest"
)

func TestUnsent_ShrinksWhenTheClientReads(t *testing.T) {
	server, client := conntest.Pair(t)
	written, full, block := 0, int64(0), make([]byte, 1<<20)
	for try := 0; try < 100 && full == 0; try++ {
		_ = server.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
		n, err := server.Write(block)
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal(err)
		}
		written, full = written+n, unsent(server)
	}
	if _, err := io.CopyN(io.Discard, client, int64(written)); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); unsent(server) >= full; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%d of %d bytes are still unsent", unsent(server), full)
		}
	}
}
