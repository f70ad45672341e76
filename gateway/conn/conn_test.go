package conn

import (
	"io"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/mem"

	"troupe/gateway/internal/conntest"
)

// streams is a Session with a fixed number of streams.
type streams int64

func (streams) EndStreams()      {}
func (s streams) Streams() int64 { return int64(s) }

func (streams) Calls() int64 { return 0 }

func (streams) Closed() {}

func (streams) Crowded() bool { return false }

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

// descriptors is a Budget for so many connections, with a reserve of two.
type descriptors int64

func (d descriptors) MayKeep(kept int64, _ bool) bool { return kept < int64(d) }

func (d descriptors) EvictableMax(kept int64) (all, reserve int64) { return int64(d) - kept, 2 }

func (descriptors) Evicting(*Conn) {}

func TestEviction_TakesTheOldestThatIsNotInUse(t *testing.T) {
	for name, c := range map[string]struct {
		use    func(first, second *Conn, client net.Conn)
		victim uint64
	}{
		"both idle":      {func(_, _ *Conn, _ net.Conn) {}, 1},
		"in a handshake": {func(first, _ *Conn, _ net.Conn) { first.protect(time.Hour) }, 2},
		"refused": {func(first, _ *Conn, _ net.Conn) {
			first.protect(time.Hour)
			first.EndGrace()
			time.Sleep(refusalGrace)
			first.EndGrace() // earns no further time
		}, 1},
		"unread input": {func(first, _ *Conn, client net.Conn) {
			send(t, client, "G")
			eventually(t, "the byte arrives", func() bool { return unread(first.Conn) })
		}, 2},
		"one of two requests has ended": {func(first, _ *Conn, _ net.Conn) {
			first.BeginRequest()
			first.BeginRequest()
			first.EndRequest()
		}, 2},
		"requests fill the reserve": {func(first, second *Conn, _ net.Conn) {
			first.BeginRequest()
			second.BeginRequest()
		}, 1},
	} {
		set := newSet(t)
		set.Budget = descriptors(0)
		p := set.NewPort(nil, PortConfig{})
		one, client := conntest.Pair(t)
		other, _ := conntest.Pair(t)
		first, second := p.admit(one).Conn, p.admit(other).Conn
		first.protect(0)
		second.protect(0)
		c.use(first, second, client)
		victim, _ := p.nextVictim()
		if victim == nil || victim.ID != c.victim {
			t.Errorf("%s: connection %d is not the victim", name, c.victim)
		}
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

// crowd is a Session whose memory is scarce or not.
type crowd struct {
	streams
	crowded bool
}

func (c crowd) Crowded() bool { return c.crowded }

// endlessInput always has a full buffer to read.
type endlessInput struct{ net.Conn }

func (endlessInput) ReadOnReady(size int, _ mem.BufferPool) (*[]byte, int, error) {
	return nil, size, nil
}

func TestGRPCConn_YieldsAfterALargeReadOnlyIfMemoryIsScarce(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for _, c := range []struct {
		bytes         int
		crowded, want bool
	}{{uploadChunkBytes, true, true}, {uploadChunkBytes, false, false}, {100, true, false}} {
		yielded := 0
		for range 20 {
			var ran atomic.Bool
			upload := newGRPCConn(endlessInput{}, crowd{crowded: c.crowded})
			go ran.Store(true)
			if _, _, err := upload.ReadOnReady(c.bytes, nil); err == nil && ran.Load() {
				yielded++
			}
			eventually(t, "the other goroutine runs", ran.Load)
		}
		if got := yielded > 10; got != c.want {
			t.Errorf("%+v: %d of 20 reads yielded", c, yielded)
		}
	}
}
