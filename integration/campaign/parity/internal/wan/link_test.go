package wan

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"
	"time"
)

var start = time.Unix(1000, 0)

func newLink(c Conditions) *link {
	return &link{Conditions: c, random: rand.New(rand.NewPCG(1, 1)), flows: map[flow]*flowState{}}
}

// tcpPacket has 1,000 bytes.
func tcpPacket(from, to uint16, flags byte) []byte {
	p := make([]byte, 1000)
	p[0], p[9], p[33] = 0x45, 6, flags
	binary.BigEndian.PutUint16(p[20:], from)
	binary.BigEndian.PutUint16(p[22:], to)
	return p
}

func TestLink_JitterKeepsTheOrder(t *testing.T) {
	l := newLink(Conditions{Delay: 100 * time.Millisecond, Jitter: 50 * time.Millisecond})
	var last time.Time
	for i := range 100 {
		now := start.Add(time.Duration(i) * time.Millisecond)
		at, ok := l.admit(now, tcpPacket(1, 2, 0))
		if took := at.Sub(now); !ok || at.Before(last) || took < l.Delay || took > l.Delay+l.Jitter {
			t.Fatalf("packet %d: delivered %v after %v", i, ok, took)
		}
		last = at
	}
}

func TestLink_BandwidthQueuesAndThenDrops(t *testing.T) {
	l := newLink(Conditions{BitsPerSecond: 800_000}) // 10 ms for a packet
	for i := 1; i <= 30; i++ {
		at, ok := l.admit(start, tcpPacket(1, 2, 0))
		if ok != (i <= 26) || ok && at.Sub(start) != time.Duration(i)*10*time.Millisecond {
			t.Fatalf("packet %d: delivered %v after %v", i, ok, at.Sub(start))
		}
	}
	if l.bytes != 26_000 {
		t.Errorf("counted %d bytes", l.bytes)
	}
}

func TestLink_LosesItsShare(t *testing.T) {
	l := newLink(Conditions{Loss: 0.1})
	for range 10_000 {
		l.admit(start, tcpPacket(1, 2, 0))
	}
	if got := l.bytes / 1000; got < 8800 || got > 9200 {
		t.Errorf("delivered %d of 10,000", got)
	}
}

func TestLink_FirewallPassesResponses(t *testing.T) {
	l := newLink(Conditions{BlockedPort: 2380})
	_, in := l.admit(start, tcpPacket(40000, 2380, 0x02))
	_, answer := l.admit(start, tcpPacket(2380, 40000, 0x10))
	if in || !answer {
		t.Errorf("to the port: %v; from that port: %v", in, answer)
	}
}

func TestLink_MiddleboxForgetsIdleConnections(t *testing.T) {
	l := newLink(Conditions{IdleLimit: 5 * time.Second})
	for _, step := range []struct {
		second int
		flags  byte
		want   bool
	}{{0, 0x02, true}, {4, 0x10, true}, {8, 0x10, true}, {14, 0x10, false}, {15, 0x10, false}, {16, 0x02, true}} {
		now := start.Add(time.Duration(step.second) * time.Second)
		if _, ok := l.admit(now, tcpPacket(1, 2, step.flags)); ok != step.want {
			t.Errorf("second %d: delivered %v", step.second, ok)
		}
	}
}
