package hedge

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// network has an echo server at the end of in-memory connections. Connecting and a request take one round trip each.
type network struct {
	*Transport
	roundTrip time.Duration
	accepted  chan net.Conn
	// work is the server's time for a request. refusals is the number of dials that will fail.
	work, refusals, dials, served atomic.Int64
	// forgotten is the number of the last connection whose packets are dropped.
	forgotten atomic.Int64
}

func (n *network) Addr() net.Addr { return &net.TCPAddr{} }
func (n *network) Close() error   { close(n.accepted); return nil }

func (n *network) Accept() (net.Conn, error) {
	if conn, open := <-n.accepted; open {
		return conn, nil
	}
	return nil, net.ErrClosed
}

type link struct {
	net.Conn
	dead func() bool
}

func (l link) Write(p []byte) (int, error) {
	if l.dead() {
		return len(p), nil
	}
	return l.Conn.Write(p)
}

func (n *network) dial(context.Context, string, string) (net.Conn, error) {
	number := n.dials.Add(1)
	if time.Sleep(n.roundTrip); n.refusals.Add(-1) >= 0 {
		return nil, errors.New("refused")
	}
	near, far := net.Pipe()
	n.accepted <- far
	return link{near, func() bool { return number <= n.forgotten.Load() }}, nil
}

func (n *network) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.served.Add(1)
	body, _ := io.ReadAll(r.Body) // the client compares it
	time.Sleep(n.roundTrip + time.Duration(n.work.Load()))
	_, _ = w.Write(body)
}

func (n *network) forget() { n.forgotten.Store(n.dials.Load()) }

// post returns how long a request took. It gives up after a minute.
func (n *network) post(t *testing.T, prepare func(*http.Request)) (time.Duration, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://peer/", strings.NewReader("lease"))
	if err != nil {
		return 0, err
	}
	prepare(req)
	began := time.Now()
	response, err := n.RoundTrip(req)
	if err != nil {
		return time.Since(began), err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if string(body) != "lease" {
		t.Errorf("the response is %q", body)
	}
	return time.Since(began), err
}

func (n *network) want(t *testing.T, prepare func(*http.Request), want time.Duration) {
	t.Helper()
	if took, err := n.post(t, prepare); took != want || err != nil {
		t.Errorf("took %v, want %v; error %v", took, want, err)
	}
}

// onNetworks runs a test at several round trips, with one connection in the pool.
func onNetworks(t *testing.T, test func(t *testing.T, n *network, rtt time.Duration)) {
	for _, rtt := range []time.Duration{time.Millisecond, 150 * time.Millisecond, 1500 * time.Millisecond} {
		t.Run(rtt.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := &network{roundTrip: rtt, accepted: make(chan net.Conn)}
				n.Transport = New(&http.Transport{DialContext: n.dial, MaxIdleConnsPerHost: 8},
					&http.Transport{DialContext: n.dial, DisableKeepAlives: true})
				server := &http.Server{Handler: n}
				go func() { _ = server.Serve(n) }() // until Close
				n.want(t, Allow, 2*rtt)
				test(t, n, rtt)
				time.Sleep(time.Minute) // for the attempts that lost
				n.CloseIdleConnections()
				_ = server.Close()
			})
		})
	}
}

func TestDeadConnection_CostsTwoResponseTimesAndTheMargin(t *testing.T) {
	onNetworks(t, func(t *testing.T, n *network, rtt time.Duration) {
		n.forget()
		n.want(t, Allow, margin+2*rtt+2*rtt)
		n.want(t, Allow, 2*rtt) // the dead connection has left the pool
		n.want(t, Allow, rtt)
	})
}

func TestDeadConnection_TheSecondAttemptAvoidsThePool(t *testing.T) {
	onNetworks(t, func(t *testing.T, n *network, rtt time.Duration) {
		var all sync.WaitGroup
		for range 4 {
			all.Go(func() { _, _ = n.post(t, Allow) }) // fills the pool
		}
		all.Wait()
		time.Sleep(2 * rtt)
		n.forget()
		n.want(t, Allow, margin+2*rtt+2*rtt)
	})
}

func TestDeadConnection_AFailedDialIsRepeated(t *testing.T) {
	onNetworks(t, func(t *testing.T, n *network, rtt time.Duration) {
		n.forget()
		n.refusals.Store(1)
		n.want(t, Allow, 3*(margin+2*rtt)+2*rtt)
	})
}

func TestDeadConnection_ANewOneThatHangsIsReplacedToo(t *testing.T) {
	onNetworks(t, func(t *testing.T, n *network, rtt time.Duration) {
		n.forgotten.Store(2)
		n.want(t, Allow, 3*(margin+2*rtt)+2*rtt)
	})
}

func TestDeadConnection_OneSlowResponseDoesNotProlongTheWait(t *testing.T) {
	onNetworks(t, func(t *testing.T, n *network, rtt time.Duration) {
		n.work.Store(int64(20 * time.Second))
		n.want(t, Allow, rtt+20*time.Second)
		n.work.Store(0)
		n.forget()
		n.want(t, Allow, margin+2*rtt+2*rtt)
	})
}

func TestSlowLink_NothingIsSentTwice(t *testing.T) {
	onNetworks(t, func(t *testing.T, n *network, rtt time.Duration) {
		for i := range 10 {
			confirmation := time.Duration(i%2) * rtt
			n.work.Store(int64(confirmation))
			n.want(t, Allow, rtt+confirmation)
		}
		if dials := n.dials.Load(); dials != 1 {
			t.Errorf("%d dials", dials)
		}
	})
}

func TestSlowServer_IsNotDelayedAndSoonAskedOnlyOnce(t *testing.T) {
	onNetworks(t, func(t *testing.T, n *network, rtt time.Duration) {
		n.work.Store(int64(10 * time.Second))
		var dials int64
		for i := range 3 * samplesKept {
			if n.want(t, Allow, rtt+10*time.Second); i < samplesKept {
				dials = n.dials.Load()
			}
		}
		if all := n.dials.Load(); all != dials || all > 1+5*samplesKept {
			t.Errorf("%d dials at first, and %d in all", dials, all)
		}
	})
}

func TestUnmarkedRequest_IsNeverSentTwice(t *testing.T) {
	onNetworks(t, func(t *testing.T, n *network, rtt time.Duration) {
		n.forget()
		n.want(t, func(req *http.Request) { req.Close = true }, 2*rtt)
		if _, err := n.post(t, func(*http.Request) {}); !errors.Is(err, context.DeadlineExceeded) || n.served.Load() != 2 {
			t.Errorf("%v after %d requests", err, n.served.Load())
		}
	})
}

func TestUnreachableHost_TheRequestEndsWithItsContext(t *testing.T) {
	onNetworks(t, func(t *testing.T, n *network, _ time.Duration) {
		n.forgotten.Store(1 << 30)
		if took, err := n.post(t, Allow); took != time.Minute || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%v after %v", err, took)
		}
	})
}
