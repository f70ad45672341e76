package conn

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"google.golang.org/grpc/mem"
)

// tlsPair returns both ends of a TLS connection that a port has handed on.
func tlsPair(t *testing.T) (*Conn, *tls.Conn) {
	t.Helper()
	p, dial := serveTLS(t)
	client := dial()
	send(t, client, request)
	c := p.httpConns.next(t).(httpConn).Conn
	expect(t, c, request)
	return c, client
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

type countingPool struct {
	mem.NopBufferPool
	taken int
}

func (p *countingPool) Get(size int) *[]byte {
	p.taken++
	return p.NopBufferPool.Get(size)
}

func TestTLS_AWaitingReadTakesNoBuffer(t *testing.T) {
	c, _ := tlsPair(t)
	var pool countingPool
	_ = c.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
	if _, _, err := c.ReadOnReady(100, &pool); !os.IsTimeout(err) || pool.taken != 0 {
		t.Errorf("%d buffers taken, %v", pool.taken, err)
	}
}

func TestTLS_ReadOnReadyDeliversEveryByteWhateverTheRecordSizes(t *testing.T) {
	c, client := tlsPair(t)
	want := randomBytes(1 << 20)
	go func() {
		sizes := rand.New(rand.NewPCG(1, 1))
		for rest := bytes.NewBuffer(want); rest.Len() > 0; {
			_, _ = client.Write(rest.Next(1 << sizes.IntN(16)))
		}
		_ = client.CloseWrite()
	}()
	var got []byte
	for sizes := rand.New(rand.NewPCG(2, 2)); ; {
		b, n, err := c.ReadOnReady(1<<sizes.IntN(18), mem.NopBufferPool{})
		if err != nil {
			if !errors.Is(err, io.EOF) || !bytes.Equal(got, want) {
				t.Errorf("read %d of %d bytes, %v", len(got), len(want), err)
			}
			return
		}
		got = append(got, (*b)[:n]...)
	}
}

func TestTLS_AFlushIsOneSocketWrite(t *testing.T) {
	c, client := tlsPair(t)
	writes := 0
	c.secure.Load().socket.Conn = hookedConn{c.Conn, func(p []byte) (int, error) {
		writes++
		return c.Conn.Write(p)
	}}
	for _, size := range []int{oneRecordBytes, 5000, batchBytesMax, batchBytesMax + 1} {
		writes = 0
		data, done := randomBytes(size), make(chan error, 1)
		go func() {
			_, err := c.Write(data)
			done <- err
		}()
		expect(t, client, string(data))
		if err := <-done; err != nil || writes != (size-1)/batchBytesMax+1 {
			t.Errorf("%d bytes in %d writes, %v", size, writes, err)
		}
	}
}

func TestTLS_CloseSendsCloseNotify(t *testing.T) {
	c, client := tlsPair(t)
	send(t, c, "x")
	expect(t, client, "x")
	_ = c.Close()
	if alert, err := io.ReadAll(client.NetConn()); len(alert) == 0 {
		t.Errorf("nothing was sent: %v", err)
	}
}

func TestTLS_CloseMakesNoBlockingWrite(t *testing.T) {
	c, _ := tlsPair(t)
	c.secure.Load().socket.Conn = hookedConn{c.Conn, func(p []byte) (int, error) {
		t.Error("Close would wait for a full socket")
		return len(p), nil
	}}
	_ = c.Close()
}

func TestTLS_CloseEndsABlockedWrite(t *testing.T) {
	c, _ := tlsPair(t)
	blocked := make(chan struct{})
	c.secure.Load().socket.Conn = hookedConn{c.Conn, func([]byte) (int, error) {
		close(blocked)
		return c.Conn.Read(make([]byte, 1)) // until the socket is closed
	}}
	go func() {
		<-blocked
		_ = c.Close()
	}()
	if _, err := c.Write([]byte("x")); err == nil || os.IsTimeout(err) {
		t.Errorf("got %v", err)
	}
}
