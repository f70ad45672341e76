package actors

import (
	"container/heap"
	"sync/atomic"
)

// Fair keeps a FairQueue for each sender, and gives the actor the next message of the FairClient that has used least.
// A client's queues share its part in the same way. route returns a message's queue and the cost that it is expected to
// have; FairQueue.Charge corrects that later. A queue or client that has had nothing waiting starts level with the one
// that was served last, so idleness is not saved up.
//
// Equal shares alone would give a burst from one client beside 300 others 1/301 of the turns, however long it has
// waited. So the oldest message goes next once messages of its own cost have overtaken it. For example, A has used
// much and queues a1 and a2, and then B queues b1 and b2. At equal costs, the order is b1, a1, b2, a2. At least half of
// the work is thus done in arrival order, and a message waits for at most about twice the work that was ahead of it.
// A message that goes first for its age is not charged, or one long queue would use up the turns of its client's other
// queues.
//
// At the bound, Tell returns ErrFull to the senders that hold at least an even part of the lane; at twice the bound, to
// all. The order matters only while messages wait, so an actor uses Self.Hold to take one only when it can serve it.
//
// route runs under the mailbox lock: it computes and nothing else, and gives the same result each time.
func Fair[M any](b Bound, route func(M) (queue *FairQueue[M], cost int64)) Policy[M] {
	p := single(lanePolicy[M]{mode: modeFair, bound: b, route: route})
	if route == nil {
		p.p.invalid = "fair needs route"
	}
	return p
}

// Hold says whether the messages of the Normal lane stay in the mailbox from now on. It is for the actor's own turn,
// and needs Lanes. Control messages and ticks still arrive, and a retiring or restarted actor gets all.
func (s Self[M]) Hold(on bool) { s.b.hold(on) }

func (b *box[M]) hold(on bool) {
	Must(b.normal != nil, "Hold needs two lanes")
	b.mu.Lock()
	b.held = on
	b.mu.Unlock()
}

// FairClient is the account of one client in one Fair lane. The zero value is ready, and the lane refers to it only
// while it has messages there, so its owner decides how long it lives.
type FairClient[M any] struct{ account account[M] }

// NewQueue returns a further queue of the client.
func (c *FairClient[M]) NewQueue() *FairQueue[M] {
	return &FairQueue[M]{account[M]{parent: &c.account}}
}

// FairQueue holds one sender's messages in their order.
type FairQueue[M any] struct{ account account[M] }

// Charge adds to the use of the queue and its client the difference between what a message has cost and what route
// said. It is safe for concurrent use.
func (q *FairQueue[M]) Charge(difference int64) {
	q.account.charged.Add(difference)
	q.account.parent.charged.Add(difference)
}

// fairLane is the state of a Fair lane.
type fairLane[M any] struct {
	account[M]
	// arrivals has the queue of each message, from the oldest that waits. See account.taken.
	arrivals []*account[M]
	// overtaken is the cost served out of arrival order, less that served in order since.
	overtaken int64
}

// account is a node of a lane's tree: the root, a client or a queue. All but charged is guarded by the mailbox lock.
type account[M any] struct {
	parent *account[M]
	// used is compared among siblings, and ticket puts the one first that has waited longer. charged is yet to be added.
	used, ticket int64
	charged      atomic.Int64
	// waiting counts the messages at or below this node.
	waiting int
	// index is the position in the parent's heap. taken counts a queue's elements of arrivals that wait no more.
	index, taken int

	// children are those with messages. level is the use at which a newcomer begins.
	children       accountHeap[M]
	level, tickets int64
	// messages are a queue's.
	messages lane[M]
}

// count notes a new message in a child.
func (a *account[M]) count(child *account[M]) {
	child.waiting++
	if child.waiting == 1 {
		a.tickets++
		child.used, child.ticket = max(child.used+child.charged.Swap(0), a.level), a.tickets
		child.index = len(a.children)
		heap.Push(&a.children, child)
	}
}

// least returns the child that has used least. A refund counts only once its account is first, or waits anew. It
// takes none below the level, or a sender whose messages are mostly cancelled would stay ahead of every newcomer.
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

// serve charges the first child for its turn.
func (a *account[M]) serve(cost int64) {
	child := a.children[0]
	// The level rises even if only newcomers are served, or an endless row of them would keep the others waiting.
	a.level = max(a.level+max(cost/int64(len(a.children)+1), 1), child.used)
	a.tickets++
	child.used, child.ticket = child.used+max(cost, 1), a.tickets
}

// uncount notes that a child has given up a message.
func (a *account[M]) uncount(child *account[M]) {
	child.waiting--
	if child.waiting == 0 {
		heap.Remove(&a.children, child.index)
	} else {
		heap.Fix(&a.children, child.index)
	}
}

// holdsItsPart reports whether a child has at least as many messages as the average one that has any.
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

// accountHeap has the least use at the front.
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
