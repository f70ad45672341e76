package admission

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

const modelCapacity = 64 * mib

// model does random things to a world, and knows everything that holds memory there.
type model struct {
	*world
	connected, all []*Session
	reservations   []*Reservation
	responses      []*waiter
	calls          []openCall
	arriving       []*Upload
	awaited        map[*Reservation]chan struct{}
	parts          []Part
	// sharing has the parts of each response that has been shared, and its size at that time.
	sharing map[*Reservation]sharing
}

type openCall struct {
	session *Session
	limit   *Limit
}

type sharing struct {
	parts []Part
	bytes int64
}

var drawSize = rapid.SampledFrom([]int64{2 * kib, 50 * kib, 200 * kib, 4 * mib, 30 * mib, 100 * mib})

// pick skips the action if there is nothing to draw from.
func pick[T any](t *rapid.T, from []T) int {
	if len(from) == 0 {
		t.Skip()
	}
	return rapid.IntRange(0, len(from)-1).Draw(t, "index")
}

// session may be closed: handlers outlive their connection.
func (m *model) session(t *rapid.T) *Session { return m.all[pick(t, m.all)] }

// reservation draws one that its handler may touch.
func (m *model) reservation(t *rapid.T) *Reservation {
	r := m.reservations[pick(t, m.reservations)]
	if slices.ContainsFunc(m.responses, func(w *waiter) bool { return w.reservation == r && w.element != nil }) {
		t.Skip()
	}
	return r
}

func (m *model) connect(*rapid.T) {
	s := m.open()
	m.connected, m.all = append(m.connected, s), append(m.all, s)
}

func (m *model) disconnect(t *rapid.T) {
	i := pick(t, m.connected)
	m.close(m.connected[i])
	m.connected = slices.Delete(m.connected, i, i+1)
}

func (m *model) enter(t *rapid.T) {
	l := &m.Limits
	call := openCall{m.session(t), []*Limit{&l.Requests, &l.Leases, &l.Streams}[rapid.IntRange(0, 2).Draw(t, "kind")]}
	for range rapid.IntRange(1, 15).Draw(t, "times") {
		if call.session.Enter(call.limit) == nil {
			m.calls = append(m.calls, call)
		}
	}
}

func (m *model) leave(t *rapid.T) {
	i := pick(t, m.calls)
	m.calls[i].session.Leave(m.calls[i].limit)
	m.calls = slices.Delete(m.calls, i, i+1)
	m.pass(checkInterval) // the end of a call does not tick the actor
}

func (m *model) request(t *rapid.T) {
	r := m.session(t).Reservation(Kind(rapid.IntRange(0, int(Response)-1).Draw(t, "kind")))
	bytes := drawSize.Draw(t, "size")
	m.reservations = append(m.reservations, &r)
	if r.Admit(bytes, 0) == nil && r.Admit(Copies*bytes, bytes) == nil && rapid.Bool().Draw(t, "decoded") {
		r.Keep(bytes)
	}
}

func (m *model) announce(t *rapid.T) {
	r := m.session(t).Reservation(Request)
	m.reservations = append(m.reservations, &r)
	if u, err := r.Announce(drawSize.Draw(t, "length"), nil); err == nil {
		m.arriving = append(m.arriving, u)
	}
}

func (m *model) upload(t *rapid.T) {
	i := pick(t, m.arriving)
	u := m.arriving[i]
	if u.Grow(min(u.received+drawSize.Draw(t, "step"), u.length)) != nil || rapid.Bool().Draw(t, "ends") {
		u.End()
		m.arriving = slices.Delete(m.arriving, i, i+1)
	}
}

func (m *model) answer(t *rapid.T) {
	s, bytes := m.session(t), drawSize.Draw(t, "size")
	kind := rapid.SampledFrom([]Kind{Response, Watch}).Draw(t, "kind")
	for range rapid.IntRange(1, 10).Draw(t, "times") {
		before := m.pool.held.Load()
		w := m.respond(s, kind, int(bytes))
		m.responses, m.reservations = append(m.responses, w), append(m.reservations, w.reservation)
		if kind == Response && m.pool.held.Load() > before && w.reservation.bytes > w.reservation.reserved &&
			m.Stats().Waiting == 0 && m.pool.free() < 0 {
			t.Fatalf("a read of %d bytes has overdrawn the pool", bytes)
		}
	}
}

// takeAwaited sends a watch response for which too much or too little may have been reserved.
func (m *model) takeAwaited(t *rapid.T) {
	c := Reserver{gateway: m.Gateway, kind: Watch, session: m.session(t)}
	c.Try(int(drawSize.Draw(t, "reserved")), 0)
	bytes, written := rapid.SampledFrom([]int64{1, 5 * kib, 8 * mib}).Draw(t, "size"), make(chan struct{}, 2)
	r := c.TakeAwaited(int(bytes), written)
	m.reservations, m.awaited[r] = append(m.reservations, r), written
	if bytes > mib {
		parts := rapid.SliceOfN(rapid.SampledFrom(m.parts), 0, 4).Draw(t, "parts")
		r.Share(parts)
		m.sharing[r] = sharing{parts, bytes}
	}
}

// chargedOnce returns the bytes by which the responses that share parts count less than their sizes.
func (m *model) chargedOnce() (saved int64) {
	seen := make(map[Part]bool)
	for r, s := range m.sharing {
		for _, part := range s.parts {
			if r.bytes != s.bytes {
				break
			}
			if seen[part] {
				saved += int64(part.Bytes)
			}
			seen[part] = true
		}
	}
	return saved
}

// counters is what the pool counts.
type counters struct {
	held, allocated, reserved, arriving, announced, ofSessions int64
	byKind                                                     [kinds]int64
}

func (m *model) counted() counters {
	p := &m.pool
	c := counters{held: p.held.Load(), allocated: p.allocated.Load(), reserved: p.reserved.Load(),
		arriving: p.arriving.Load()}
	for kind := range kinds {
		c.byKind[kind] = m.Used(kind)
	}
	for _, s := range m.all {
		c.announced += s.announced.Load()
		c.ofSessions += s.requestBytes.Load() + s.responseBytes.Load()
	}
	return c
}

func (m *model) expected() counters {
	saved := m.chargedOnce()
	c := counters{held: int64(len(m.connected))*connectionBytes - saved}
	c.byKind[Watch] = -saved
	for _, call := range m.calls {
		c.held += call.limit.cost
	}
	c.allocated = c.held
	for _, r := range m.reservations {
		c.held += r.bytes
		c.ofSessions += r.bytes
		c.byKind[r.kind] += r.bytes
		c.allocated += r.allocated
		c.reserved += r.reserved
	}
	for _, s := range m.all {
		for i, limit := range m.Limits.calls {
			c.reserved += s.reserved[i].Load() * limit.cost
		}
	}
	for _, u := range m.arriving {
		c.arriving += u.received
		c.announced += Copies * (u.length - u.received)
	}
	return c
}

func (m *model) check(t *rapid.T) {
	m.settle()
	got, want := m.counted(), m.expected()
	if got != want || got.allocated > got.held || got.reserved > m.pool.reserveMax() {
		t.Fatalf("\n got %+v\nwant %+v", got, want)
	}
	for r, written := range m.awaited {
		if len(written) > 1 || (len(written) == 1) != (r.bytes == 0) {
			t.Fatalf("a response of %d bytes was reported as written %d times", r.bytes, len(written))
		}
	}
	answered := len(m.results)
	if m.step(released{}); len(m.results) != answered || m.Stats().Waiting > 0 && !m.armed {
		t.Fatalf("a waiter was not woken, or has no timer: %+v", m.Stats())
	}
}

// finish ends everything. Each response that still waits must be served on the way.
func (m *model) finish(t *rapid.T) {
	for _, u := range m.arriving {
		u.End()
	}
	for _, call := range m.calls {
		call.session.Leave(call.limit)
	}
	m.setCapacity(4 * modelCapacity) // at which the largest read fits
	for range len(m.responses) + 1 {
		for _, r := range m.reservations {
			r.Release()
		}
		if m.Stats().Waiting == 0 {
			break
		}
		m.settle()
	}
	for _, s := range m.connected {
		m.close(s)
	}
	if got := m.counted(); got != (counters{}) || len(m.pool.shared.holders)+len(m.uploads.open) > 0 {
		t.Fatalf("left: %+v, %d parts, %d uploads", got, len(m.pool.shared.holders), len(m.uploads.open))
	}
	if m.Stats().Waiting != 0 || len(m.results) != len(m.responses) {
		t.Fatalf("%+v; %d of %d answered", m.Stats(), len(m.results), len(m.responses))
	}
}

func TestPool_CountsWhatIsHeldAndEverybodyIsAnswered(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &model{world: newWorld(modelCapacity), awaited: make(map[*Reservation]chan struct{}),
			sharing: make(map[*Reservation]sharing),
			parts:   []Part{{new(byte), 2 * kib}, {new(byte), 100 * kib}, {new(byte), 2 * mib}}}
		m.connect(t)
		t.Repeat(map[string]func(*rapid.T){
			"connect": m.connect, "disconnect": m.disconnect, "enter": m.enter, "leave": m.leave, "request": m.request,
			"announce": m.announce, "upload": m.upload, "answer": m.answer, "takeAwaited": m.takeAwaited,
			"shrink":  func(t *rapid.T) { m.reservation(t).Shrink(drawSize.Draw(t, "size")) },
			"keep":    func(t *rapid.T) { m.reservation(t).Keep(drawSize.Draw(t, "size")) },
			"release": func(t *rapid.T) { m.reservation(t).Release() },
			"cancel":  func(t *rapid.T) { m.step(cancelled{m.responses[pick(t, m.responses)]}) },
			"wait":    func(*rapid.T) { m.pass(waitMax / 2) },
			"measure": func(t *rapid.T) {
				m.setCapacity(rapid.SampledFrom([]int64{0, 4 * mib, modelCapacity}).Draw(t, "capacity"))
			},
			"": m.check,
		})
		m.finish(t)
	})
}
