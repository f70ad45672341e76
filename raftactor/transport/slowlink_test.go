package transport

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/raftactor/transport/internal/codec"
)

func TestWriteOutlastsItsTimeoutOnASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		go func() {
			for err := error(nil); err == nil; time.Sleep(time.Second) {
				_, err = io.CopyN(io.Discard, far, 32<<10) // a quarter of 1 Mbit/s
			}
		}()
		_, err := withTimeouts(near, 0, ioTimeoutDefault).Write(make([]byte, 2<<20))
		must(t, near.Close())
		time.Sleep(2 * time.Second)
		must(t, err)
	})
}

// trickle is a database that is read one byte at a time, and slowly until it is hurried.
type trickle struct {
	database io.Reader
	hurried  atomic.Bool
}

func (r *trickle) Read(p []byte) (int, error) {
	if r.hurried.Load() {
		return r.database.Read(p)
	}
	time.Sleep(time.Millisecond)
	return r.database.Read(p[:1])
}

type silence struct{}

func (silence) Read([]byte) (int, error) { return 0, os.ErrDeadlineExceeded }

func TestSilentStreamSparesASnapshotThatMoves(t *testing.T) {
	t.Parallel()
	a, _ := startPair(t)
	database := &trickle{database: bytes.NewReader(make([]byte, 1<<20))}
	a.store.source, a.store.size = database, 1<<20
	a.send(message(raftpb.MsgSnap, 1, 2))
	eventually(t, "the transfer", func() bool { return a.store.opened.Load() > 0 })
	a.peer(2).readStream(codec.Appends, silence{}, func() {})
	if database.hurried.Store(true); !a.outcomes.wait(t, 1)[0] {
		t.Fatal("the snapshot was given up")
	}
}
