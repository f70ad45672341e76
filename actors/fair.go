package actors

import (
	"container/heap"
	"sync/atomic"
)

// Fair returns a mailbox policy that shares an actor fairly among clients. Each sender has a FairQueue, which belongs
// to a FairClient. The actor gets the next message of the client with the lowest usage, which is the total cost of the
// messages served so far. Among that client's queues, the queue with the lowest usage goes first too. A queue or client
// that had no waiting messages resumes with at least the usage of the queue or client that was served last, so it gains
// no credit by being idle.
//
// route returns a message's queue and its estimated cost. FairQueue.Charge corrects the estimate later. route runs
// under the mailbox lock, so it must only compute. It must return the same result each time for the same message.
//
// With equal shares alone, a burst from one client among 300 others would get 1/301 of the actor's work, however long
// it had waited. So the oldest message goes next once the messages that have overtaken it cost as much as it does. For
// example, client A has a high usage and queues a1 and a2, and then client B queues b1 and b2. At equal costs, the
// order is b1, a1, b2, a2. At least half of the work is thus done in arrival order, and a message waits for at most
// about twice the work that was ahead of it. A message that goes first because of its age adds nothing to the usage.
// Otherwise one long queue would use up the share of its client's other queues.
//
// Once the waiting messages have reached the bound b, Tell returns ErrFull to a sender if its client holds at least an
// equal share of them, and the sender holds at least an equal share of its client's messages. At twice the bound, Tell
// returns ErrFull to all senders.
//
// The policy can reorder only messages that are still in the mailbox. So an actor should use Self.Hold to leave them
// there until it can serve one.
func Fair[M any](b Bound, route func(M) (queue *FairQueue[M], cost int64)) Policy[M] {
	p := single(lanePolicy[M]{mode: modeFair, bound: b, route: route})
	if route == nil {
		p.p.invalid = "fair needs route"
	}
	return p
}

// Hold with true stops the delivery of messages from the mailbox's low-priority lane, Normal. They stay in the mailbox
// until Hold(false). Messages in the Control lane and ticks (see Ref.Tick) still arrive. A hold has no effect after
// Retire, which makes the actor drain its mailbox and end. A restart of the actor ends the hold. Hold may be called
// only by the actor itself, and the mailbox must have two lanes (see Lanes).
func (s Self[M]) Hold(on bool) { s.b.hold(on) }

func (b *box[M]) hold(on bool) {
	Must(b.normal != nil, "Hold needs two lanes")
	b.mu.Lock()
	b.held = on
	b.mu.Unlock()
}

// FairClient tracks how much one client has used one Fair lane. The zero value is ready to use. The lane refers to a
// FairClient only while that client has waiting messages, so the caller decides how long the FairClient lives.
type FairClient[M any] struct{ account account[M] }

// NewQueue returns a new queue that belongs to the client.
func (c *FairClient[M]) NewQueue() *FairQueue[M] {
	return &FairQueue[M]{account[M]{parent: &c.account}}
}

// FairQueue holds one sender's messages in their order.
type FairQueue[M any] struct{ account account[M] }

// Charge corrects the usage of the queue and of its client once a message's real cost is known. difference is the real
// cost minus the estimate that Fair's route function returned. Charge is safe for concurrent use.
func (q *FairQueue[M]) Charge(difference int64) {
	q.account.charged.Add(difference)
	q.account.parent.charged.Add(difference)
}

// fairLane is the state of a Fair lane.
type fairLane[M any] struct {
	account[M]
	// arrivals has one element for each message, in arrival order, which points to the message's queue. It begins with
	// the oldest waiting message. Later elements may stand for messages that were already served; see account.taken.
	arrivals []*account[M]
	// overtaken is the cost of the messages that were served ahead of the oldest message. Serving the oldest message
	// subtracts its cost, down to 0.
	overtaken int64
}

// account is a node in the tree of a Fair lane: the root, a client below the root, or a queue below a client. The
// mailbox lock guards all fields except charged.
type account[M any] struct {
	parent *account[M]
	// used is the node's usage, the total cost of its served messages. The sibling with the lowest usage is served first.
	// ticket breaks ties in favour of the sibling that has waited longer. charged sums the corrections from
	// FairQueue.Charge that are not in used yet.
	used, ticket int64
	charged      atomic.Int64
	// waiting counts the messages at or below this node.
	waiting int
	// index is the node's position in its parent's heap. For a queue, taken counts its messages that have been served
	// but still have an element in fairLane.arrivals.
	index, taken int

	// children is a heap of the child nodes with waiting messages, ordered by usage (used). level is the least usage with
	// which a child enters that heap. tickets is the last tie-breaking ticket given to a child.
	children       accountHeap[M]
	level, tickets int64
	// messages holds the waiting messages if the node is a queue.
	messages lane[M]
}

// count records a new message in child, and adds child to the heap if it had no waiting message.
func (a *account[M]) count(child *account[M]) {
	child.waiting++
	if child.waiting == 1 {
		a.tickets++
		child.used, child.ticket = max(child.used+child.charged.Swap(0), a.level), a.tickets
		child.index = len(a.children)
		heap.Push(&a.children, child)
	}
}

// least returns the child with the lowest usage, after applying pending corrections at the top of the heap. A refund (a
// negative Charge) therefore takes effect only when the child reaches the top of the heap, or enters the heap again.
//
// A refund never lowers a child's usage below a.level, the usage with which a newcomer starts. Otherwise a sender whose
// messages are mostly cancelled would stay ahead of every newcomer.
func (a *account[M]) least() *account[M] {
	for range a.children {
		first := a.children[0]
		charged := first.charged.Swap(0)
		first.used = max(first.used+charged, min(first.used, a.level))
		if charged <= 0 {
			break
		}
		heap.Fix(&a.children, 0)
	}
	return a.children[0]
}

// serve adds the cost of one message to the usage of the child at the top of the heap.
func (a *account[M]) serve(cost int64) {
	child := a.children[0]
	// The level rises even if only newcomers are served. Otherwise an endless stream of newcomers would starve the
	// other children.
	a.level = max(a.level+max(cost/int64(len(a.children)+1), 1), child.used)
	a.tickets++
	child.used, child.ticket = child.used+max(cost, 1), a.tickets
}

// uncount records that a message has left child, and updates the heap.
func (a *account[M]) uncount(child *account[M]) {
	child.waiting--
	if child.waiting == 0 {
		heap.Remove(&a.children, child.index)
	} else {
		heap.Fix(&a.children, child.index)
	}
}

// holdsItsPart reports whether child has at least the average number of waiting messages, among the children that have
// any. all is the number of waiting messages of all children.
func (a *account[M]) holdsItsPart(child *account[M], all int) bool {
	return child.waiting*len(a.children) >= all
}

// admitFair queues m unless the lane is full for its sender.
func (l *lane[M]) admitFair(rule *lanePolicy[M], p *pools[M], m M, size int64, forced bool) bool {
	x := l.more()
	if x.fair == nil {
		x.fair = new(fairLane[M])
	}
	q, _ := rule.route(m)
	queue, client := &q.account, q.account.parent
	if !forced && l.full(rule.limit(), size) &&
		(x.fair.holdsItsPart(client, int(l.n)) && client.holdsItsPart(queue, client.waiting) ||
			l.full(Bound{2 * rule.limit().Messages, 2 * rule.limit().Bytes}, size)) {
		return false
	}
	queue.messages.push(p, m, size)
	client.count(queue)
	x.fair.count(client)
	x.fair.arrivals = append(x.fair.arrivals, queue)
	l.count(size)
	return true
}

// popFair takes the next message; the lane must not be empty.
func (l *lane[M]) popFair(rule *lanePolicy[M], p *pools[M]) M {
	root := l.extra.fair
	oldest := root.arrivals[0]
	queue := oldest
	_, cost := rule.route(oldest.messages.peek())
	if root.overtaken < max(cost, 1) {
		queue = root.least().least()
		_, cost = rule.route(queue.messages.peek())
		queue.parent.serve(cost)
		root.serve(cost)
	}
	l.n, l.bytes = l.n-1, l.bytes-queue.messages.peekSize()
	m := queue.messages.popFirst(rule, p)
	queue.parent.uncount(queue)
	root.uncount(queue.parent)
	if queue == oldest {
		root.overtaken = max(root.overtaken-max(cost, 1), 0)
	} else {
		root.overtaken += max(cost, 1)
	}
	queue.taken++
	for len(root.arrivals) > 0 && root.arrivals[0].taken > 0 {
		root.arrivals[0].taken--
		root.arrivals[0], root.arrivals = nil, root.arrivals[1:]
	}
	if l.n == 0 {
		root.overtaken = 0
	}
	return m
}

// accountHeap is a min-heap of accounts, ordered by usage and then by ticket.
type accountHeap[M any] []*account[M]

func (h accountHeap[M]) Len() int { return len(h) }
func (h accountHeap[M]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}
func (h accountHeap[M]) Less(i, j int) bool {
	return h[i].used < h[j].used || h[i].used == h[j].used && h[i].ticket < h[j].ticket
}
func (h *accountHeap[M]) Push(a any) { *h = append(*h, a.(*account[M])) }
func (h *accountHeap[M]) Pop() any {
	last := len(*h) - 1
	a := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	return a
}
