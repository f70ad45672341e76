package history

import (
	"cmp"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/proto"
)

// observe puts every change that an event or an answer shows into the log.
func (c *checker) observe() {
	var deliveries []*delivery
	for _, w := range c.watches {
		deliveries = append(deliveries, w.deliveries...)
	}
	slices.SortStableFunc(deliveries, func(a, b *delivery) int { return cmp.Compare(a.at, b.at) })
	for _, d := range deliveries {
		for _, e := range d.response.Events {
			c.result.Events++
			c.checkForm(event{d, e}, e.Kv, e.Type == mvccpb.Event_DELETE)
			c.learn(changeOf(e, event{d, e}))
			c.learnKeys(event{d, e}, true, e.PrevKv)
		}
	}
	for _, op := range c.operations {
		for _, s := range op.steps() {
			c.learnKeys(op.call, !s.GetRequestRange().GetKeysOnly(), s.reply.GetResponseRange().GetKvs()...)
			c.learnKeys(op.call, true, s.reply.GetResponsePut().GetPrevKv())
			c.learnKeys(op.call, true, s.reply.GetResponseDeleteRange().GetPrevKvs()...)
		}
	}
	for _, answered := range c.calls {
		if response, ok := answered.response.(*proto.LeaderResponse); ok {
			c.learnKeys(answered, true, leaderIn(response))
		}
	}
}

func (c *checker) learnKeys(source evidence, hasValue bool, kvs ...*mvccpb.KeyValue) {
	for _, kv := range kvs {
		if kv != nil {
			c.checkForm(source, kv, false)
			c.learn(putOf(kv, hasValue, source))
		}
	}
}

// checkForm rejects what the log would not compare: it takes version 0 for unknown, and of a deletion it keeps only the
// key and the revision.
func (c *checker) checkForm(source evidence, kv *mvccpb.KeyValue, deleted bool) {
	possible := kv.GetVersion() > 0 && kv.GetCreateRevision() > 0 && kv.GetModRevision() >= kv.GetCreateRevision()
	if deleted {
		possible = cmp.Or(kv.GetVersion(), kv.GetCreateRevision(), kv.GetLease()) == 0 && len(kv.GetValue()) == 0
	}
	if !possible && c.scope.has(string(kv.GetKey())) {
		c.report(RightResponse, fmt.Sprintf("no write makes %s", describe(kv)), source)
	}
}

// learn adds a change, or what it tells beyond an earlier account of it. It returns the change that the log has.
func (c *checker) learn(told *change) *change {
	if !c.scope.has(told.key) {
		return nil
	}
	known := c.log.add(told)
	if !known.agrees(told) {
		c.report(RightResponse, fmt.Sprintf("two accounts of %v differ: %s, and %s", known, known.details(), told.details()),
			known.source, told.source)
		return known
	}
	if !known.hasValue {
		known.value, known.lease, known.hasValue = told.value, told.lease, told.hasValue
	}
	if known.version == 0 {
		known.create, known.version = told.create, told.version
	}
	return known
}

func (c *change) details() string {
	if c.deleted {
		return "deleted"
	}
	return fmt.Sprintf("value %q, lease %x, version %d, created at %d", c.value, c.lease, c.version, c.create)
}

func changeOf(e *mvccpb.Event, source evidence) *change {
	if e.Type == mvccpb.Event_DELETE {
		return &change{key: string(e.Kv.GetKey()), revision: e.Kv.GetModRevision(), deleted: true, source: source}
	}
	return putOf(e.Kv, true, source)
}

func putOf(kv *mvccpb.KeyValue, hasValue bool, source evidence) *change {
	return &change{
		key: string(kv.GetKey()), revision: kv.GetModRevision(), value: string(kv.GetValue()), lease: kv.GetLease(),
		hasValue: hasValue, create: kv.GetCreateRevision(), version: kv.GetVersion(), source: source,
	}
}

func leaderIn(response *proto.LeaderResponse) *mvccpb.KeyValue {
	kv := response.Kv
	return &mvccpb.KeyValue{Key: kv.GetKey(), Value: kv.GetValue(), Lease: kv.GetLease(),
		CreateRevision: kv.GetCreateRevision(), ModRevision: kv.GetModRevision(), Version: kv.GetVersion()}
}
