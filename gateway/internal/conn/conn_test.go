package conn

import (
	"io"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/gateway/internal/conn/conntest"
)

// streams is a Session with a fixed number of streams.
type streams int64

func (s streams) Streams() int64 { return int64(s) }

func (streams) Closed() {}

func newSet(t *testing.T) *Set {
	set := &Set{NewSession: func(*Conn) Session { return streams(0) }}
	t.Cleanup(set.Close)
	return set
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !holds(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("did not happen: %s", what)
		}
	}
}

func send(t *testing.T, to io.Writer, text string) {
	t.Helper()
	if _, err := io.WriteString(to, text); err != nil {
		t.Fatal(err)
	}
}

func expect(t *testing.T, from io.Reader, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(from, got); err != nil || string(got) != want {
		t.Fatalf("read %.100q, %v; want %.100q", got, err, want)
	}
}

func TestLimit_EvictsNoConnectionWithUnreadInputOrARequest(t *testing.T) {
	evicted := 0
	limit := &Limit{Max: 1, Rejected: prometheus.NewCounter(prometheus.CounterOpts{Name: "rejected"}),
		Evicting: func(*Limit, *Conn) { evicted++ }}
	accepted, client := conntest.Pair(t)
	c := newSet(t).Add(accepted)
	if !c.Admit(limit, true) {
		t.Fatal("the free slot was refused")
	}
	send(t, client, "G")
	eventually(t, "the byte arrives", func() bool { return unread(accepted) })
	if limit.acquire() {
		t.Fatal("evicted with unread input")
	}
	expect(t, c, "G")
	c.BeginRequest()
	c.BeginRequest()
	c.EndRequest()
	if limit.acquire() {
		t.Fatal("evicted with a running request")
	}
	c.EndRequest()
	if !limit.acquire() || evicted != 1 || limit.Open() != 1 {
		t.Errorf("%d evicted, %d open", evicted, limit.Open())
	}
}

// hookedConn replaces a connection's Write.
type hookedConn struct {
	net.Conn
	write func([]byte) (int, error)
}

func (c hookedConn) Write(p []byte) (int, error) { return c.write(p) }

func TestGRPCConn_YieldsBeforeAWriteOnlyWithSeveralStreams(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // another goroutine runs only when this one yields
	for n, want := range map[streams]bool{0: false, 1: false, 2: true, 100: true} {
		yielded := 0
		for range 20 { // the runtime also preempts now and then
			var ran atomic.Bool
			c := newGRPCConn(&Conn{Conn: hookedConn{write: func(p []byte) (int, error) {
				if ran.Load() {
					yielded++
				}
				return len(p), nil
			}}}, n)
			go ran.Store(true)
			send(t, c, string(make([]byte, yieldBytesMin)))
			eventually(t, "the other goroutine runs", ran.Load)
		}
		if got := yielded > 10; got != want {
			t.Errorf("%d streams: %d of 20 writes yielded", n, yielded)
		}
	}
}
