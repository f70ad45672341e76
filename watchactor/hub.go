package watchactor

import (
	"errors"
	"fmt"
	"slices"

	"troupe/actors"
	"troupe/proto"
)

// hub routes batches to groups. It starts a group for its first watch and retires it after the last.
type hub struct {
	client    *Client
	lastGroup *groupID       // survives a restart
	revision  proto.Revision // everything up to here has been routed
	groups    map[groupID]*route
	ranges    matchIndex[*watchedRange]
	// points has all watches of single keys, and receives every batch. The ranges beyond Config.Groups share rest.
	points, rest *route
	ownGroups    int                          // the number of other groups, which have one range each
	streams      map[streamID]map[groupID]int // number of watches
	barriers     []*barrier                   // ahead of revision
	newest       uint64                       // the highest number of any watch that it has heard of
}

// route is what the hub knows about a group.
type route struct {
	id      groupID
	ref     actors.Ref[message]
	watches int
	mark    *fillMark
}

// watchedRange is what the hub knows about a range that is not a single key.
type watchedRange struct {
	keys    Range
	group   *route
	watches int
	// withPrevious is how many of the watches ask for previous values.
	withPrevious int
	window       window // in the batch being routed
}

// tell ignores errors: the policy never refuses, and a failed group reports itself.
func (r *route) tell(m message) { _ = r.ref.Tell(actors.Normal, m) }

// send is tell for the events or a gap up to a revision.
func (r *route) send(m message, last proto.Revision) {
	r.mark.routed.Store(int64(last))
	r.tell(m)
}

func newHub(c *Client, lastGroup *groupID) *hub {
	return &hub{
		client: c, lastGroup: lastGroup, groups: make(map[groupID]*route), streams: make(map[streamID]map[groupID]int),
	}
}

// Start implements actors.Behavior.
func (h *hub) Start(actors.Self[message]) error { return nil }

// Handle implements actors.Behavior. While nobody watches, the store sends nothing.
func (h *hub) Handle(_ actors.Self[message], batch []message) {
	for _, m := range batch {
		h.handle(m)
		h.client.routed.Store(int64(h.revision))
	}
	h.barriers = slices.DeleteFunc(h.barriers, h.forward)
	if len(h.groups) == 0 {
		h.client.entrance.closeAfter(h.newest)
	}
}

// Stop implements actors.Behavior.
func (h *hub) Stop() {
	for _, g := range sortedValues(h.groups) {
		g.ref.Retire()
	}
}

func (h *hub) handle(m message) {
	switch m := m.(type) {
	case published:
		h.route(m)
	case gap:
		if m.last > h.revision {
			m.first, h.revision = max(m.first, h.revision+1), m.last
			for _, g := range sortedValues(h.groups) {
				g.send(m, m.last)
			}
		}
	case subscribe:
		h.subscribe(m.watch)
	case unsubscribe:
		h.unsubscribe(m)
	case *barrier:
		h.barriers = append(h.barriers, m)
	case groupFailed:
		h.failGroup(m.group)
	case recheck:
		for _, s := range h.client.listStreams() {
			if s.access != nil {
				s.getRef().Tick()
			}
		}
	case *overflow:
		for _, one := range m.messages {
			h.handle(one)
		}
	default:
		actors.Must(false, "hub got a message of unknown kind %T", m)
	}
}

// route sends each range's part of a batch to its group. Ranges whose parts the rings could not hold get a gap.
// Otherwise many groups would encode before the rings can evict anything, and the shared group would encode one part
// after another only to evict them again.
func (h *hub) route(b published) {
	if b.revision <= h.revision {
		return // from before the first watch
	}
	h.revision = b.revision
	touched, previousBytes := make([]*watchedRange, 0, 8), 0
	for i := range b.events {
		previousBytes += len(b.events[i].PreviousKeyValue)
		h.ranges.match(b.events[i].Key, func(r *watchedRange) {
			if r.window.add(i) {
				touched = append(touched, r)
			}
		})
	}
	space := h.client.batchBytesMax()
	var shared []part
	for i, r := range touched {
		p := part{keys: r.keys, matches: r.window.matches, first: b.events[r.window.start].Version.Main, last: b.revision}
		if space > 0 {
			p.events = b.events[r.window.start:r.window.end]
		}
		switch {
		case r.group == h.rest:
			shared = slices.Grow(shared, len(touched)-i) // allocates only for the first part
			shared = append(shared, p)
		case p.events == nil:
			r.group.send(gap{p.first, p.last}, b.revision)
		default:
			r.group.send(published{p.events, b.revision, b.bytes}, b.revision)
		}
		bytes := b.bytes
		if r.withPrevious == 0 {
			bytes -= previousBytes
		}
		space -= int64(bytes) * int64(r.window.matches) / int64(len(b.events))
		r.window = window{}
	}
	if len(shared) > 0 {
		h.rest.send(&sharedBatch{shared, b.bytes}, b.revision)
	}
	if h.points != nil && len(b.events) > 0 {
		h.points.send(b, b.revision)
	}
}

// forward sends a barrier to its groups, unless its revision has yet to be routed.
func (h *hub) forward(b *barrier) bool {
	groups := h.groupsOf(b)
	if len(groups) > 0 && b.revision > h.revision {
		return false
	}
	b.pending.Add(int32(len(groups)))
	for _, id := range groups {
		h.groups[id].tell(b)
	}
	b.pass()
	return true
}

func (h *hub) groupsOf(b *barrier) []groupID {
	if b.stream == nil {
		return sortedKeys(h.groups)
	}
	return sortedKeys(h.streams[b.stream.id])
}

func (h *hub) subscribe(w *watch) {
	if len(h.groups) == 0 { // the store has sent nothing for a while
		h.revision = max(h.revision, w.created)
	}
	h.newest = w.number
	g := h.groupFor(w.keys)
	g.watches++
	m := subscribe{watch: w}
	if g != h.points && h.joinRange(w, g) {
		m.routed = h.revision
	}
	w.group = g.id
	if h.streams[w.stream] == nil {
		h.streams[w.stream] = make(map[groupID]int)
	}
	if h.streams[w.stream][g.id]++; h.streams[w.stream][g.id] == 1 {
		h.shareMarks(w)
	}
	g.tell(m)
}

// shareMarks tells a watch's stream which groups it depends on.
func (h *hub) shareMarks(w *watch) {
	marks := make([]*fillMark, 0, len(h.streams[w.stream]))
	for id := range h.streams[w.stream] {
		marks = append(marks, h.groups[id].mark)
	}
	w.order.groups.Store(&marks)
}

// joinRange counts a watch in its range, and reports whether it is the first.
func (h *hub) joinRange(w *watch, g *route) bool {
	r, found := h.ranges.get(w.keys)
	if !found {
		r = &watchedRange{keys: w.keys, group: g}
		h.ranges.put(w.keys, r)
	}
	r.watches++
	if w.as&variantPrevious != 0 {
		r.withPrevious++
	}
	return !found
}

// leaveRange undoes joinRange, and forgets a range with its last watch.
func (h *hub) leaveRange(w *watch) {
	r, _ := h.ranges.get(w.keys)
	r.watches--
	if w.as&variantPrevious != 0 {
		r.withPrevious--
	}
	if r.watches == 0 {
		h.ranges.remove(w.keys)
	}
}

// forgetRanges removes the ranges of a group that has failed.
func (h *hub) forgetRanges(g *route) {
	var lost []Range
	h.ranges.each(func(r *watchedRange) {
		if r.group == g {
			lost = append(lost, r.keys)
		}
	})
	for _, keys := range lost {
		h.ranges.remove(keys)
	}
}

// unsubscribe sends one message per group, so that the end of a large stream does not fill a mailbox.
func (h *hub) unsubscribe(watches unsubscribe) {
	byGroup := make(map[groupID]unsubscribe)
	for _, w := range watches {
		h.newest = max(h.newest, w.number)    // an earlier hub may have had its subscription
		if g := h.groups[w.group]; g != nil { // else the group or an earlier hub has failed
			if g != h.points {
				h.leaveRange(w)
			}
			byGroup[w.group] = append(byGroup[w.group], w)
			if h.release(w.stream, w.group, 1); h.streams[w.stream][w.group] == 0 {
				h.shareMarks(w)
			}
		}
	}
	for _, id := range sortedKeys(byGroup) {
		g := h.groups[id]
		if g.watches -= len(byGroup[id]); g.watches == 0 {
			h.retire(g)
		} else {
			g.tell(byGroup[id])
		}
	}
}

// release subtracts from a stream's watches in a group.
func (h *hub) release(stream streamID, group groupID, watches int) {
	groups := h.streams[stream]
	if groups[group] -= watches; groups[group] == 0 {
		delete(groups, group)
	}
	if len(groups) == 0 {
		delete(h.streams, stream)
	}
}

func (h *hub) retire(g *route) {
	g.ref.Retire()
	delete(h.groups, g.id)
	switch g {
	case h.points:
		h.points = nil
	case h.rest:
		h.rest = nil
	default:
		h.ownGroups--
	}
}

// failGroup ends every stream with a watch in a group that has panicked.
func (h *hub) failGroup(group groupID) {
	if g := h.groups[group]; g != nil {
		h.forgetRanges(g)
		h.retire(g)
	}
	for _, id := range sortedKeys(h.streams) {
		if watches := h.streams[id][group]; watches > 0 {
			h.release(id, group, watches)
			if s := h.client.stream(id); s != nil {
				s.fail(ErrRestarted)
			}
		}
	}
}

// groupFor finds or starts the group for a new watch.
func (h *hub) groupFor(keys Range) *route {
	r, found := h.ranges.get(keys)
	switch {
	case found:
		return r.group
	case keys.Point():
		if h.points == nil {
			h.points = h.spawn("points")
		}
		return h.points
	case h.ownGroups >= h.client.cfg.Groups:
		if h.rest == nil {
			h.rest = h.spawn("overflow")
		}
		return h.rest
	default:
		h.ownGroups++
		return h.spawn(keys.name())
	}
}

func (h *hub) spawn(name string) *route {
	*h.lastGroup++
	c, id, revision := h.client, *h.lastGroup, h.revision
	mark := new(fillMark)
	spec := actors.Spec[message]{
		Name: "watch/group/" + name, Kind: "watch/group", Policy: c.groupPolicy, OnPanic: actors.StopActor,
		Behavior: func() actors.Behavior[message] { return &group{client: c, revision: revision, mark: mark} },
		Stopped: func(err error) {
			c.metrics.groups.Dec() // first, because Client.Stop waits only for those in c.groups
			c.mu.Lock()
			delete(c.groups, id)
			c.mu.Unlock()
			if err != nil {
				c.tellHub(groupFailed{id})
			}
		},
	}
	c.metrics.groups.Inc()
	c.mu.Lock() // a group that ends at once is removed after it was added
	defer c.mu.Unlock()
	ref, err := c.sys.Spawn(spec)
	if errors.Is(err, actors.ErrNameTaken) { // by a predecessor that is still ending
		spec.Name = fmt.Sprintf("%s~%d", spec.Name, id)
		ref, err = c.sys.Spawn(spec)
	}
	actors.Must(err == nil, "group %s cannot start: %v", name, err)
	c.groups[id], h.groups[id] = ref, &route{id: id, ref: ref, mark: mark}
	return h.groups[id]
}
