package mvcc

import (
	"bytes"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/schema"
)

// writing is one revision in the making: the changes of a put, a deletion, a txn or a revocation. It is committed by
// end; nothing that can fail may happen between its first change and end.
type writing struct {
	m    *Machine
	main proto.Revision
	sub  proto.SubRevision
	// counted is the operations counted before it.
	counted int
	// answers says that somebody gets a response, so that its values are loaded. unanswerable says that it was too large.
	answers, unanswerable bool
}

func (m *Machine) begin(waited bool) writing {
	return writing{m: m, main: m.revision + 1, counted: m.out.Tally.operations(), answers: waited}
}

// current is the newest revision that operations of this writing see: its own once it has changed something.
func (w *writing) current() proto.Revision {
	if w.sub > 0 {
		return w.main
	}
	return w.m.revision
}

// end makes the revision the current one if anything was changed. Several operations count as a txn, whatever asked for
// them, as with etcd.
func (w *writing) end() {
	if w.answers && w.m.holdCopies() != nil {
		w.giveUpResponse()
	}
	if t := &w.m.out.Tally; t.operations()-w.counted > 1 {
		t.Txns++
	}
	if w.sub > 0 {
		w.m.revision = w.main
	}
}

func (w *writing) next() proto.Version {
	v := proto.Version{Main: w.main, Sub: w.sub}
	w.sub++
	return v
}

// entryToPut returns the entry of a key, or nil. It is valid until the next lookup, but its key may be kept.
//
// A packed entry has space for the new version for as long as the result is packed too. So the tree never refers to it.
func (m *Machine) entryToPut(key []byte) *keyEntry {
	packed, e, found := m.tree.keys().Get(key)
	if found && isPacked(e) {
		e = m.lent.unpack(bytes.Clone(key), packed, e)
		e.live.versions = m.lent.versions[:len(e.live.versions)]
	}
	return e
}

// put stores a value. e is the key's entry, nil when the index has none. The key is copied for a new life only; the
// value is copied once, into its encoding, which then is at the same time what the file stores, what watchers get,
// what readers get and what the cache holds.
func (w *writing) put(e *keyEntry, key, value []byte, lease proto.LeaseID) {
	m := w.m
	v := w.next()
	kv := codec.KeyValue{Key: key, Value: value, Create: v.Main, Mod: v.Main, Version: 1, Lease: lease}
	event := proto.Event{Version: v, Kind: proto.EventPut}
	switch {
	case e == nil:
		e = &keyEntry{key: bytes.Clone(key)}
	case e.alive():
		kv.Create, kv.Version = e.live.created.Main, e.live.number+1
	default:
		// The old key may be part of a slab.
		e = &keyEntry{key: bytes.Clone(key), closed: e.ownClosed(), unleased: e.unleased}
	}
	if !e.alive() {
		m.keys++
		m.counts.add(e.key, v.Main, +1)
	}
	if event.Created = kv.Create == v.Main; !event.Created {
		event.Previous, event.PreviousKeyValue = m.previous(e)
	}
	encoded := kv.Encode()
	if e.alive() {
		m.cache.Retire(e.live.last())
	}
	n := e.withPut(v, lease)
	m.cache.Keep(v, encoded)
	m.tree.Set(n)
	m.replacementBytes += n.replacementBytes() - e.replacementBytes()
	m.leases.move(n.key, e.lease, lease)
	event.Key, event.KeyValue = n.key, encoded
	m.record(v, encoded, event)
	m.out.puts++
	m.out.Tally.Puts++
	m.out.Tally.PutBytes += len(key) + len(value)
}

// previous gives the version that a change of a living key replaces, and its bytes if they are at hand. If a revision
// changes a key twice, that is the first change. etcd names the value before the revision both times.
func (m *Machine) previous(e *keyEntry) (proto.Version, []byte) {
	head := e.live.last()
	return head, m.cached(head)
}

// record hands one put to the file, to readers and to watchers.
func (m *Machine) record(v proto.Version, stored []byte, event proto.Event) {
	m.tally.add(event.Key, false, stored)
	m.recent.append(v, false, stored)
	m.out.Events = append(m.out.Events, event)
	m.out.put(proto.BucketKey, m.out.versionKey(v, false), stored)
}

// put executes a put that stands alone.
func (m *Machine) put(r *pb.PutRequest, waited bool) (*proto.Result, error) {
	e := m.entryToPut(r.Key)
	if err := m.checkPut(r, e); err != nil {
		return nil, err
	}
	w := m.begin(waited)
	previous := w.putRequest(r, e)
	w.end()
	if w.unanswerable {
		return w.noResult()
	}
	if previous == nil {
		return &proto.Result{Revision: m.revision}, nil
	}
	op := codec.OpResult{Kind: codec.OpPut, Previous: [][]byte{previous}}
	return codec.NewResult(m.revision, &op), nil
}

// checkPut is all that can be wrong with a put once it is in the log.
func (m *Machine) checkPut(r *pb.PutRequest, e *keyEntry) error {
	if r.Lease != 0 {
		if _, ok := m.leases.lease(proto.LeaseID(r.Lease)); !ok {
			return schema.ErrLeaseNotFound
		}
	}
	if (r.IgnoreValue || r.IgnoreLease) && (e == nil || !e.alive()) {
		m.out.Tally.Ranges++
		return schema.ErrKeyNotFound
	}
	return nil
}

// readsPrevious reports whether a put looks at what the key has. That counts as a range, whether there is anything or
// not.
func readsPrevious(r *pb.PutRequest) bool { return r.PrevKv || r.IgnoreValue || r.IgnoreLease }

// putRequest does a put that has been checked, and gives the value before it if that was asked for and there was one.
func (w *writing) putRequest(r *pb.PutRequest, e *keyEntry) (previous []byte) {
	value, lease := r.Value, proto.LeaseID(r.Lease)
	if readsPrevious(r) {
		w.m.out.Tally.Ranges++
	}
	if e != nil && e.alive() {
		if r.IgnoreLease {
			lease = e.lease
		}
		if wanted := r.PrevKv && w.answers; wanted || r.IgnoreValue {
			encoded := w.m.mustHead(e)
			if r.IgnoreValue {
				value = mustParse(encoded, e.live.last()).Value
			}
			if wanted && w.keepForResponse(encoded) {
				previous = encoded
			}
		}
	}
	w.put(e, r.Key, value, lease)
	return previous
}

// mustHead reads the newest value of a living key in the store's own turn, where a failure of the file cannot be
// answered with anything but the end: other members execute the entry.
func (m *Machine) mustHead(e *keyEntry) []byte {
	b, err := m.value(e.live.found(len(e.live.versions)-1, true))
	actors.Must(err == nil, "read the value of a key: %v", err)
	return b
}

func mustParse(encoded []byte, v proto.Version) codec.KeyValue {
	kv, ok := codec.ParseKeyValue(encoded)
	if !ok {
		actors.Must(false, "the value of revision %d/%d cannot be decoded", v.Main, v.Sub)
	}
	return kv
}
