package conn

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"golang.org/x/net/http2"
)

func TestGoAway_IsSentOnceAndOnlyBetweenFrames(t *testing.T) {
	var frames bytes.Buffer
	framer := http2.NewFramer(&frames, nil)
	_ = framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte("first")})
	_ = framer.WriteContinuation(1, false, []byte("second"))
	_ = framer.WriteContinuation(1, true, []byte("last"))
	afterHeaders := frames.Len()
	_ = framer.WriteData(1, true, []byte("data"))
	all := frames.Bytes()
	for cut := 1; cut < len(all); cut++ {
		var sent bytes.Buffer
		var r release
		g := &grpcConn{acks: ackJoiner{to: &sent}}
		r.grpc.Store(g)
		for _, part := range [][]byte{all[:cut], all[cut:]} {
			_, _ = g.Write(part)
			r.goAway()
		}
		at := len(all)
		if cut == afterHeaders {
			at = cut
		}
		if !bytes.Equal(sent.Bytes(), slices.Concat(all[:at], []byte(goAwayFrame), all[at:])) {
			t.Errorf("written in two parts at byte %d: %q", cut, sent.Bytes())
		}
	}
}

func TestRefused_WaitsFromTheFirstRefusal(t *testing.T) {
	c := &Conn{Since: time.Now().Add(-24 * time.Hour)}
	for i, want := range []bool{false, false, true} {
		c.Refused(0, time.Hour)
		if c.Released() != want {
			t.Errorf("refusal %d: released is not %t", i+1, want)
		}
		c.Since = c.Since.Add(-40 * time.Minute)
	}
}

func TestRefused_WaitsAgainAfterALongGap(t *testing.T) {
	c := &Conn{Since: time.Now()}
	for _, gap := range []time.Duration{time.Hour, 7 * 24 * time.Hour, time.Minute} {
		c.Since = c.Since.Add(-gap)
		c.Refused(0, 2*time.Second)
		if c.Released() != (gap == time.Minute) {
			t.Errorf("after %s: released is %t", gap, c.Released())
		}
	}
}
