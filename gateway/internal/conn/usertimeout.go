package conn

import (
	"net"
	"sync"
	"time"
)

// userTimeoutChecks is how often a sending socket is checked within one timeout.
const userTimeoutChecks = 4

// userTimeout keeps TCP_USER_TIMEOUT set while data is in flight, so that the kernel drops a client that has vanished
// after the timeout and not after 15 minutes of retransmissions. grpc-go sets it only on a bare *net.TCPConn.
//
// Linux applies the option in two more cases, in which it would drop healthy clients, so a timer lifts it there: when
// the receive window is closed because the client reads slowly, and when an idle connection loses one keepalive probe.
type userTimeout struct {
	socket  net.Conn
	timeout time.Duration

	mu     sync.Mutex
	timer  *time.Timer // nil if the option is not used, and after stop
	writes int         // in progress
	armed  bool        // the timer runs
}

func (u *userTimeout) start(socket net.Conn, timeout time.Duration) {
	if timeout <= 0 || !setUserTimeout(socket, timeout) {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.socket, u.timeout, u.armed = socket, timeout, true
	u.timer = time.AfterFunc(timeout/userTimeoutChecks, u.check)
}

func (u *userTimeout) beginWrite() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.writes++
	if u.timer != nil && !u.armed {
		u.armed = true
		setUserTimeout(u.socket, u.timeout)
		u.timer.Reset(u.timeout / userTimeoutChecks)
	}
}

func (u *userTimeout) endWrite() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.writes--
}

func (u *userTimeout) check() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.timer == nil {
		return
	}
	u.armed = u.writes > 0 || unsent(u.socket) > 0
	if u.armed {
		u.timer.Reset(u.timeout / userTimeoutChecks)
	}
	if u.armed && inFlight(u.socket) {
		setUserTimeout(u.socket, u.timeout)
	} else {
		setUserTimeout(u.socket, 0)
	}
}

func (u *userTimeout) stop() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.timer != nil {
		u.timer.Stop()
		u.timer = nil
	}
}
