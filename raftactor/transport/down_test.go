package transport

import (
	"net"
	"net/http"
	"testing"
)

// refusingURL returns a port without a listener. A connection holds it, so no other test can be given it.
func refusingURL(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { l.Close() })
	conn, err := net.Dial("tcp", l.Addr().String())
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	return "http://" + conn.LocalAddr().String()
}

func TestDown_NeedsEveryURLToRefuse(t *testing.T) {
	closing := fakePeer(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }).PeerURLs[0]
	for other, want := range map[string]int{refusingURL(t): 1, closing: 0} {
		a, b := startPair(t)
		a.know(memberAt(2, refusingURL(t), other)) // the open streams stay
		must(t, b.Stop(testContext(t)))
		p := a.peer(2)
		eventually(t, "the streams end", p.disconnected)
		p.suspect()
		a.down.wait(t, want)
		eventually(t, "the check ends", func() bool { return !p.suspected.Load() })
		if got := a.down.all(); min(len(got), 1) != want {
			t.Errorf("%s: reported %v", other, got)
		}
	}
}

func TestDown_IsNotReportedOfEtcd(t *testing.T) {
	etcd := fakePeer(t, func(w http.ResponseWriter, r *http.Request) { holdOpen(w, r, nil) })
	n := startNode(t, 1)
	n.know(etcd)
	n.waitReached(t, 2, true)
	if n.peer(2).suspect(); n.peer(2).suspected.Load() {
		t.Error("a peer without troupe's header is checked")
	}
}
