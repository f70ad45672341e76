package history

import (
	"cmp"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

func (w *watch) keys() span { return spanOf(w.request.Key, w.request.RangeEnd) }

// start returns the first revision that the watch asks for.
func (w *watch) start() int64 {
	return cmp.Or(w.request.StartRevision, w.deliveries[0].response.Header.GetRevision()+1)
}

// passed returns the revisions of which the watch claims to have all events. It may be empty.
func (w *watch) passed() revisions {
	passed := revisions{w.start(), w.start() - 1}
	for _, d := range w.deliveries {
		passed.last = max(passed.last, d.through())
	}
	return passed
}

// through returns the revision up to which a delivery completes its watch, or 0.
func (d *delivery) through() int64 {
	r := d.response
	switch {
	case len(r.Events) > 0:
		return r.Events[len(r.Events)-1].Kv.GetModRevision()
	case r.Created, r.Canceled:
		return 0
	}
	return r.Header.GetRevision()
}

func (w *watch) wants(c *change) bool {
	filter := pb.WatchCreateRequest_NOPUT
	if c.deleted {
		filter = pb.WatchCreateRequest_NODELETE
	}
	return w.keys().has(c.key) && !slices.Contains(w.request.Filters, filter)
}

// checkWatches requires that each delivery has exactly the log's next changes, in whole revisions. It reports only a
// watch's first fault, from which the others follow.
func (c *checker) checkWatches() {
	for _, w := range c.watches {
		through := w.start() - 1
		previous := w.deliveries[0]
		for _, d := range w.deliveries {
			if v := c.objectToDelivery(d, through); v != nil {
				c.report(v.Guarantee, v.Problem, append(v.evidence, previous, d)...)
				break
			}
			c.checkHeader(d)
			c.checkPreviousValues(d)
			through = max(through, d.through())
			previous = d
		}
	}
}

// objectToDelivery judges the delivery to a watch that has passed a revision.
func (c *checker) objectToDelivery(d *delivery, passed int64) *Violation {
	if compacted := d.response.CompactRevision; compacted != 0 {
		if compacted <= passed || !c.mayBeCompacted(compacted-1, d.at) {
			return contradiction(WatchEvents, fmt.Sprintf("a watch after revision %d was cancelled as compacted at %d, wrongly",
				passed, compacted))
		}
	}
	events := slices.DeleteFunc(slices.Clone(d.response.Events), func(e *mvccpb.Event) bool {
		return !c.scope.has(string(e.Kv.GetKey()))
	})
	for _, revision := range c.log.between(passed, d.through()) {
		for _, want := range c.log.byRevision[revision] {
			if !d.watch.wants(want) {
				continue
			}
			if len(events) > 0 && events[0].Kv.ModRevision <= passed {
				break
			}
			if len(events) == 0 || string(events[0].Kv.Key) != want.key || events[0].Kv.ModRevision != revision {
				return contradiction(WatchEvents, fmt.Sprintf("%v is missing, or out of order", want), want.source)
			}
			events = events[1:]
		}
	}
	if len(events) > 0 {
		return contradiction(WatchEvents, fmt.Sprintf("%v is repeated, late or not asked for", changeOf(events[0], d)))
	}
	return nil
}

func (c *checker) checkHeader(d *delivery) {
	v := c.objectToHeader(d)
	if v == nil {
		return
	}
	created := d.watch.deliveries[0].at
	if !c.exceptionsUsed.If(foreignHeader, c.covering(Foreign, d.watch.member, created, created) != nil) {
		c.report(v.Guarantee, v.Problem, append(v.evidence, d)...)
	}
}

// objectToHeader requires that the header of a delivery covers its events, and no later one of its watch.
func (c *checker) objectToHeader(d *delivery) *Violation {
	if len(d.response.Events) == 0 {
		return nil
	}
	header := d.response.Header.GetRevision()
	if header < d.through() {
		return contradiction(WatchHeaders, fmt.Sprintf("the header has revision %d, below its events", header))
	}
	for _, revision := range c.log.between(d.through(), header) {
		for _, unsent := range c.log.byRevision[revision] {
			if d.watch.wants(unsent) {
				return contradiction(WatchHeaders, fmt.Sprintf("the header has revision %d, before %v was sent", header, unsent),
					unsent.source)
			}
		}
	}
	return nil
}

func (c *checker) checkPreviousValues(d *delivery) {
	for _, e := range d.response.Events {
		before := e.Kv.GetModRevision() - 1
		if e.PrevKv != nil || d.watch.request.PrevKv && !c.mayBeCompacted(before, d.at) {
			c.checkKey(event{d, e}, string(e.Kv.GetKey()), before, e.PrevKv)
		}
	}
}
