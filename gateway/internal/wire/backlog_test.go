package wire

import (
	"context"
	"testing"

	"troupe/gateway/internal/admission"
)

func TestBacklog_IsLargerOnlyWhileFewStreamsAreOpen(t *testing.T) {
	const responseBytes = 1 << 10
	g := newAdmission(t, 16<<20)
	backlog := NewBacklog(g)
	reserver := g.Reserver(t.Context(), admission.Watch)
	ended, end := context.WithCancel(t.Context())
	end()
	// sendUntilAwaited returns how much the stream sends before it waits for a write.
	sendUntilAwaited := func() (bytes int) {
		for {
			bytes += responseBytes
			if awaited := backlog.Take(&reserver, responseBytes-HeaderBytesMax); awaited != nil {
				awaited.Release()
				if err := backlog.Wait(t.Context()); err != nil {
					t.Fatal(err)
				}
				return bytes
			}
			if backlog.Wait(ended) != nil {
				t.Fatalf("the stream waits after %d bytes, for a response that is not awaited", bytes)
			}
		}
	}
	session := g.Session(t.Context())
	for open := 1; open <= 20; open++ {
		if err := session.Enter(&g.Limits.Streams); err != nil {
			t.Fatal(err)
		}
		defer session.Leave(&g.Limits.Streams)
		want := backlogBytesMaxFew
		if open >= 16 {
			want = backlogBytesMax
		}
		if got := sendUntilAwaited(); got != want {
			t.Errorf("with %d streams, one sends %d bytes, want %d", open, got, want)
		}
	}
}
