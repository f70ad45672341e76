package conn

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"time"
)

// writesRecorder is a connection that records what is written to it.
type writesRecorder struct {
	mu     sync.Mutex
	writes [][]byte
	broken error
}

func (w *writesRecorder) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.broken != nil {
		return 0, w.broken
	}
	w.writes = append(w.writes, bytes.Clone(p))
	return len(p), nil
}

func (w *writesRecorder) written() (writes int, all []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.writes), bytes.Join(w.writes, nil)
}

// pingAck is the answer to a ping with that payload.
func pingAck(payload byte) []byte {
	return append([]byte(pingAckHeader), bytes.Repeat([]byte{payload}, 8)...)
}

func TestPingAcks_TravelWithTheNextWrite(t *testing.T) {
	conn := &writesRecorder{}
	joiner := &ackJoiner{to: conn, armed: true} // no timer starts
	response := []byte("an answer")
	for _, p := range [][]byte{pingAck(1), response} {
		if n, err := joiner.Write(p); n != len(p) || err != nil {
			t.Fatalf("wrote %d of %d bytes, %v", n, len(p), err)
		}
	}
	if n, all := conn.written(); n != 1 || !bytes.Equal(all, append(pingAck(1), response...)) {
		t.Errorf("%d writes of %q", n, all)
	}
}

func TestPingAcks_WithoutAWriteGoOutBySelf(t *testing.T) {
	conn := &writesRecorder{}
	joiner := &ackJoiner{to: conn}
	for i := range byte(3) { // the timer is used again
		if _, err := joiner.Write(pingAck(i)); err != nil {
			t.Fatal(err)
		}
		deadline := time.Now().Add(30 * time.Second)
		for {
			if n, _ := conn.written(); n == int(i)+1 {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("ping %d is not answered", i)
			}
			<-time.After(time.Millisecond)
		}
	}
}

// Whatever is written, looking like the answer to a ping or not, goes out in order and whole.
func TestPingAcks_NoByteChangesItsPlace(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 1))
		conn := &writesRecorder{}
		joiner := &ackJoiner{to: conn}
		var want []byte
		for i := range 50 {
			p := pingAck(byte(i))
			switch random.IntN(4) {
			case 0:
				p = make([]byte, random.IntN(2*joinedBytesMax))
			case 1:
				p = bytes.Repeat([]byte{byte(i)}, random.IntN(30))
			}
			want = append(want, p...)
			if n, err := joiner.Write(p); n != len(p) || err != nil {
				t.Fatalf("seed %d: wrote %d of %d bytes, %v", seed, n, len(p), err)
			}
		}
		joiner.expire()
		if _, all := conn.written(); !bytes.Equal(all, want) {
			t.Fatalf("seed %d: what was written has changed", seed)
		}
		if cap(joiner.held) > 4*joinedBytesMax {
			t.Errorf("seed %d: %d bytes are kept", seed, cap(joiner.held))
		}
	}
}

// A connection that is gone says so in the write that follows, whose bytes did not go out.
func TestPingAcks_ABrokenConnectionFailsTheNextWrite(t *testing.T) {
	gone := errors.New("gone")
	for _, size := range []int{1, joinedBytesMax + 1} { // joined with the answer, and behind it
		conn := &writesRecorder{broken: gone}
		joiner := &ackJoiner{to: conn}
		if _, err := joiner.Write(pingAck(1)); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if n, err := joiner.Write(make([]byte, size)); n != 0 || !errors.Is(err, gone) {
				t.Errorf("%d bytes: wrote %d, %v", size, n, err)
			}
		}
	}
}
