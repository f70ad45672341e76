package transport

import (
	"net/http"
	"testing"
)

func TestOneWay_NeedsARunningPeerThatDoesNotDial(t *testing.T) {
	silent := fakePeer(t, func(w http.ResponseWriter, r *http.Request) { holdOpen(w, r, nil) })
	n := startNode(t, 1)
	n.know(silent, memberAt(3, refusingURL(t)))
	eventually(t, "the link is one-way", func() bool { return n.OneWay(2) })
	eventually(t, "the dead peer does not count", func() bool { return !n.OneWay(3) })
	if n.OneWay(4) {
		t.Error("an unknown peer counts")
	}
	a, _ := startPair(t)
	a.waitReached(t, 2, true)
	eventually(t, "both have dialed", func() bool { return !a.OneWay(2) })
}

func TestOneWay_APeerThatHasNotAnsweredYetCounts(t *testing.T) {
	slow := fakePeer(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	n := startNode(t, 1)
	n.know(slow)
	if !n.OneWay(2) {
		t.Error("the peer is taken for dead before an attempt has failed")
	}
}
