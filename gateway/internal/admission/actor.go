package admission

import (
	"context"

	"troupe/actors"
)

// checkTimer is the name of the timer that sends the next check message.
const checkTimer = "check"

// actor connects the core to the clock, the sockets and the waiting handlers.
type actor struct {
	gateway *Gateway
	core    *core
}

// Start implements actors.Behavior.
func (actor) Start(actors.Self[message]) error { return nil }

// Stop implements actors.Behavior.
func (a actor) Stop() { close(a.gateway.stopped) }

// Handle implements actors.Behavior.
func (a actor) Handle(self actors.Self[message], batch []message) {
	for _, m := range batch {
		if outputs, ok := m.(check); ok {
			a.sample(outputs)
		}
	}
	out := a.core.step(self.Now(), batch...)
	for _, e := range out.evictions {
		a.evict(self, e)
	}
	for _, response := range out.responses {
		response.to <- response.err
	}
	if out.remeasure {
		self.Go(actors.Job[message]{Name: "remeasure", Run: func(context.Context) message {
			a.gateway.remeasure()
			return released{}
		}})
	}
	if out.needsCheck && !self.Armed(checkTimer) {
		self.Arm(checkTimer, checkInterval, check{})
	}
}

func (a actor) sample(outputs check) {
	for s := range a.core.sessions {
		if s.Unsent() > 0 {
			outputs[s] = s.client.Output()
		}
	}
}

func (a actor) evict(self actors.Self[message], e eviction) {
	g := a.gateway
	if d := e.download; d != nil {
		g.log.Warn().Str("remote", d.remote).Stringer("stalled", e.stalled).Int64("bound", g.Limits.Downloads).
			Msg("client does not read its snapshot while another waits for its place, ending its download")
		d.evict()
		return
	}
	client := e.session.client
	g.evicted.Inc()
	g.log.Warn().Stringer("remote", client.RemoteAddr()).Int64("bytes", e.session.Unsent()).Stringer("stalled", e.stalled).
		Msg("client does not read its answers while memory is short, closing its connection")
	self.Go(actors.Job[message]{Name: "evict", Run: func(context.Context) message {
		_ = client.Close() // in a job, because Close sends to this actor and may block on its full mailbox
		return released{}
	}})
}
