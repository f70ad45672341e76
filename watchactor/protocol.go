package watchactor

import (
	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/proto"
)

// Streams and groups are numbered from 1. A process never uses a number twice.
type (
	streamID uint64
	groupID  uint64
)

// message is what the hub handles and passes on to groups. Both have one lane, so subscriptions and progress barriers
// keep their place among the batches.
type message interface{ message() }

type (
	// published is a batch of the store. The group of a single range receives only its window.
	published struct {
		events   []proto.Event
		revision proto.Revision
		bytes    int
	}
	// gap replaces the batches of the revisions first to last. first is 0 if only the hub knows it.
	gap struct{ first, last proto.Revision }
	// subscribe adds a new watch's cursor to the ring of its range and variant.
	subscribe struct {
		watch *watch
		// routed is the hub's revision if the range is new to its group, which has got none of its events up to there.
		routed proto.Revision
	}
	// unsubscribe lists watches that have ended.
	unsubscribe []*watch
	// groupFailed tells the hub that a group has panicked.
	groupFailed struct{ group groupID }
	// recheck travels through the hub to every stream with an Access. It is a tick, so at most one waits per actor.
	// A stream also gets it when it begins to lag.
	recheck struct{}
	// overflow is the marker of a full mailbox: the later messages in order, with gaps in place of batches.
	overflow struct {
		messages []message
		shared   sharedBacklog
	}
)

func (published) message()   {}
func (gap) message()         {}
func (subscribe) message()   {}
func (unsubscribe) message() {}
func (*barrier) message()    {}
func (groupFailed) message() {}
func (recheck) message()     {}
func (*overflow) message()   {}

func publishedOf(b *proto.EventBatch) published { return published{b.Events, b.Revision, b.Size()} }

// Size is that of the whole batch, which any part of it pins.
func (p published) Size() int { return p.bytes }

// window is the part of a batch from the first to the last event of a range. Unlike a copy of those events, it takes
// constant memory, however many ranges overlap.
type window struct{ start, end, matches int32 }

// add includes the event at an index, and reports whether it is the first.
func (w *window) add(i int) bool {
	if w.matches++; w.matches == 1 {
		w.start = int32(i)
	}
	w.end = int32(i + 1)
	return w.matches == 1
}

// gapPolicy drops the batches that do not fit, and keeps the rest: two messages per watch, and the barriers.
func (c *Client) gapPolicy(bound func() actors.Bound) actors.Policy[message] {
	more := func(marker, m message) message {
		if dropped := marker.(*overflow).add(m); dropped {
			c.metrics.crowded.Inc()
		}
		return marker
	}
	lost := func(first message) message { return more(&overflow{shared: sharedBacklog{bound: bound()}}, first) }
	return actors.Resizable(actors.Resync(bound(), lost, more), func() int64 { return bound().Bytes })
}

// Size is that of the batches that the marker keeps.
func (o *overflow) Size() int { return int(o.shared.bytes) }

// add takes a message that did not fit, and reports whether it dropped a batch or a part of one.
func (o *overflow) add(m message) bool {
	if b, ok := m.(*sharedBatch); ok {
		queued, dropped := o.shared.add(b)
		if queued != nil {
			o.messages = append(o.messages, queued)
		}
		return dropped
	}
	clear(o.shared.gaps)
	o.addWithoutEvents(m)
	_, dropped := m.(published)
	return dropped
}

func (o *overflow) addWithoutEvents(m message) {
	if p, ok := m.(published); ok {
		if len(p.events) == 0 {
			return
		}
		m = gap{p.events[0].Version.Main, p.revision}
	}
	if next, ok := m.(gap); ok && len(o.messages) > 0 {
		tail := &o.messages[len(o.messages)-1]
		if before, ok := (*tail).(gap); ok {
			*tail = gap{min(before.first, next.first), max(before.last, next.last)}
			return
		}
	}
	o.messages = append(o.messages, m)
}

// streamMessage travels in a stream's Control lane. Its other lane is its cursors.
type streamMessage interface{ streamMessage() }

// request is one request of the client. It counts against requestsMax until its answer is read, if it has one.
type request struct {
	message *etcdserverpb.WatchRequest
	refusal string // why a create is not permitted
	bytes   int
	final   bool // marks the end of the requests, and has no message
}

// Size is the encoded size of the request.
func (m request) Size() int { return m.bytes }

// progressDue is the timer of periodic progress notifications.
type progressDue struct{}

// stallDue is the timer of a lagging stream.
type stallDue struct{}

// suspensionDue is the timer of a stream with suspended watches.
type suspensionDue struct{}

func (suspensionDue) streamMessage() {}

// compactionsDue is the timer of a stream with watches that began at a compacted revision.
type compactionsDue struct{}

func (compactionsDue) streamMessage() {}

func (request) streamMessage()     {}
func (progressDue) streamMessage() {}
func (stallDue) streamMessage()    {}
func (recheck) streamMessage()     {}
