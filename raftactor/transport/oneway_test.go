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
	if n.OneWay(3) || n.OneWay(4) {
		t.Error("a dead or unknown peer counts")
	}
	a, _ := startPair(t)
	a.waitReached(t, 2, true)
	eventually(t, "both have dialed", func() bool { return !a.OneWay(2) })
}
