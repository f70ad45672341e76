package conn

import (
	"bytes"
	"encoding/binary"
	"testing"
	"time"
)

func windowUpdate(increment int) []byte {
	return binary.BigEndian.AppendUint32([]byte(windowUpdateHeader), uint32(increment))
}

// upload plays a client that always has more to send, and returns its window after some round trips.
func upload(bytesPerSecond int, roundTrip time.Duration, rounds int) int {
	var w window
	now, size := time.Unix(1, 0), WindowBytes
	for range rounds {
		const step = WindowBytes / 4 // grpc-go renews a quarter at a time
		start, sent := now, size
		for ; sent >= step; sent -= step {
			now = now.Add(time.Second * step / time.Duration(bytesPerSecond))
			update := windowUpdate(step)
			w.raise(update, func() time.Time { return now })
			size += int(binary.BigEndian.Uint32(update[frameHeaderBytes:])) - step
		}
		if now.Sub(start) < roundTrip {
			now = start.Add(roundTrip)
		}
	}
	return size
}

func TestWindow_HoldsAboutASecondOfASlowLink(t *testing.T) {
	const rate = 250_000
	if size := upload(rate, 20*time.Millisecond, 100); size < rate*9/10 || size > rate*11/10 {
		t.Errorf("a window of %d bytes on a link of %d bytes per second", size, rate)
	}
}

func TestWindow_FillsAFastLongLink(t *testing.T) {
	for _, roundTrip := range []time.Duration{time.Millisecond, 150 * time.Millisecond, 2 * time.Second} {
		if size := upload(1<<30, roundTrip, 24); size != windowBytesMax {
			t.Errorf("a window of %d bytes after 24 round trips of %v", size, roundTrip)
		}
	}
}

func TestWindow_ChangesNothingButWholeUpdates(t *testing.T) {
	lookalike := windowUpdate(1 << 20)
	data := append([]byte{0, 0, byte(len(lookalike)), 0, 0, 0, 0, 0, 1}, lookalike...)
	ofStream := windowUpdate(1 << 20)
	ofStream[frameHeaderBytes-1] = 1
	others := append(data, ofStream...)
	for cut := range len(others) + windowUpdateBytes {
		var w window
		p := append(bytes.Clone(others), windowUpdate(1<<20)...)
		w.raise(p[:cut], time.Now)
		w.raise(p[cut:], time.Now)
		want := 2<<20 - WindowBytes
		if cut > len(others) {
			want = 1 << 20
		}
		if !bytes.Equal(p, append(bytes.Clone(others), windowUpdate(want)...)) {
			t.Errorf("written in two parts at byte %d: %x", cut, p)
		}
	}
}

type openCalls struct {
	Session
	calls, streams int64
}

func (s openCalls) Calls() int64   { return s.calls }
func (s openCalls) Streams() int64 { return s.streams }

func TestWindow_LetsTheBodiesOfABurstFollowTheirHeaders(t *testing.T) {
	for session, want := range map[openCalls]int{
		{calls: burstCallsMin - 1}:   WindowBytes,
		{calls: 1000, streams: 990}:  WindowBytes,
		{calls: 200}:                 200 * burstCallBytes,
		{calls: 20_000, streams: 10}: windowBytesMax,
	} {
		w := window{session: session}
		if got := WindowBytes + w.grow(WindowBytes/4, time.Unix(1, 0)); got != want {
			t.Errorf("%+v: a window of %d bytes, want %d", session, got, want)
		}
	}
}
