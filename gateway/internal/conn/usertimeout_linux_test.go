package conn

import (
	"errors"
	"io"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"troupe/gateway/internal/conn/conntest"
)

func userTimeoutOf(c *Conn) time.Duration {
	milliseconds := -1
	control(c.Conn, func(fd int) { milliseconds, _ = unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT) })
	return time.Duration(milliseconds) * time.Millisecond
}

func TestUserTimeout_IsLiftedWhileIdleAndSetByAWrite(t *testing.T) {
	set := newSet(t)
	set.UserTimeout = time.Hour
	accepted, _ := conntest.Pair(t)
	c := set.Add(accepted)
	c.timeout.check()
	if got := userTimeoutOf(c); got != 0 {
		t.Errorf("idle: %v", got)
	}
	send(t, c, "x")
	if got := userTimeoutOf(c); got != time.Hour {
		t.Errorf("after a write: %v", got)
	}
}

func TestUserTimeout_SparesAClientThatPausesReading(t *testing.T) {
	t.Parallel()
	const size = 32 << 20
	set := newSet(t)
	set.UserTimeout = 2 * time.Second
	accepted, client := conntest.Pair(t)
	c := set.Add(accepted)
	go func() { _, _ = c.Write(make([]byte, size)) }()
	time.Sleep(2 * set.UserTimeout) // the kernel's timer would expire meanwhile
	if n, err := io.CopyN(io.Discard, client, size); err != nil {
		t.Errorf("after %d bytes: %v", n, err)
	}
}

func TestUserTimeout_DropsAClientThatAcknowledgesNothing(t *testing.T) {
	t.Parallel()
	set := newSet(t)
	set.UserTimeout = 200 * time.Millisecond
	accepted, client := conntest.Pair(t)
	c := set.Add(accepted)
	control(client, func(fd int) {
		dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
		if err := unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll); err != nil {
			t.Skipf("packet loss cannot be simulated: %v", err)
		}
	})
	send(t, c, "x")
	_ = c.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, unix.ETIMEDOUT) {
		t.Errorf("got %v", err)
	}
}
