package conn

import (
	"container/list"
	"sync"
	"time"
)

// pendingList bounds the connections whose protocol is not known yet. When it is full, the oldest one is evicted, so
// that silent connections cannot shut out everybody else. Accepting waits instead if that one has unread input: in a
// burst the oldest connections have sent their request and only wait for a processor.
type pendingList struct {
	max  int
	left chan struct{} // signals a removal

	mu     sync.Mutex
	closed bool
	expiry time.Time // set by expire
	conns  list.List // of *pending, oldest first
}

// pending is a connection in a pendingList, whose lock guards the fields from element on.
type pending struct {
	*Conn
	offersHTTP1 bool // in its ClientHello

	element   *list.Element
	protected time.Time // from eviction, until then
	abort     func()    // ends a step that a read deadline does not end; may be nil
	evicted   bool
}

// add waits for a slot. It returns nil if the list is closed.
func (l *pendingList) add(c *Conn, grace time.Duration) *pending {
	l.mu.Lock()
	defer l.mu.Unlock()
	for !l.closed && l.conns.Len() >= l.max {
		l.evict()
		l.mu.Unlock()
		select {
		case <-l.left:
		case <-time.After(acceptPause):
		}
		l.mu.Lock()
	}
	if l.closed {
		return nil
	}
	now := time.Now()
	_ = c.SetDeadline(now.Add(SetupTimeout))
	p := &pending{Conn: c, protected: now.Add(grace)}
	p.element = l.conns.PushBack(p)
	l.applyExpiry(p)
	return p
}

// evict makes the current step of the oldest unprotected connection time out. One that has just completed the step
// carries on. The caller holds the lock.
func (l *pendingList) evict() {
	now := time.Now()
	for e := l.conns.Front(); e != nil; e = e.Next() {
		p := e.Value.(*pending)
		if now.Before(p.protected) {
			continue
		}
		if !p.evicted && !unread(p.Conn.Conn) {
			p.evicted = true
			_ = p.SetReadDeadline(time.Unix(1, 0))
			if p.abort != nil {
				p.abort()
			}
		}
		return
	}
}

// step starts the next step of detection, which fails after timeout and may be evicted after grace.
func (l *pendingList) step(p *pending, timeout, grace time.Duration, abort func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	p.protected, p.abort, p.evicted = now.Add(grace), abort, false
	_ = p.SetDeadline(now.Add(timeout))
	l.applyExpiry(p)
}

// setDeadline moves the end of the current step, unless it has been evicted.
func (l *pendingList) setDeadline(p *pending, deadline time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !p.evicted {
		_ = p.SetDeadline(deadline)
		l.applyExpiry(p)
	}
}

// remove frees a connection's slot and reports whether its last step was evicted.
func (l *pendingList) remove(p *pending) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns.Remove(p.element)
	select {
	case l.left <- struct{}{}:
	default:
	}
	return p.evicted
}

func (l *pendingList) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	for e := l.conns.Front(); e != nil; e = e.Next() {
		_ = e.Value.(*pending).Close()
	}
}

func (l *pendingList) len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.conns.Len()
}
