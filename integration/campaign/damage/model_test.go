//go:build long

package damage

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sort"
	"sync"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

const (
	keyCount = 200
	// Only hotKeys of them change after the first write. The others stay in old pages of the database.
	hotKeys    = 80
	leaseCount = 4
	// headKey changes in every revision.
	headKey = "head"
	// largeValueBytes needs overflow pages.
	largeValueBytes = 9000
)

// model is the one history that the cluster may have. Each revision is planned before it is sent, so that every answer
// can be judged at once by the revision in its header.
type model struct {
	mu     sync.Mutex
	random *rand.Rand
	// events has an element for each revision, and byKey the same events for each key. Events do not change.
	events [][]*mvccpb.Event
	byKey  map[string][]*mvccpb.Event
}

func newModel(seed uint64) *model {
	return &model{
		random: rand.New(rand.NewPCG(seed, 0)),
		events: make([][]*mvccpb.Event, 2), // an empty store is at revision 1
		byKey:  map[string][]*mvccpb.Event{},
	}
}

func keyName(n int) string { return fmt.Sprintf("key/%03d", n) }

// plan adds a revision. Its first event is that of headKey.
func (m *model) plan() []*mvccpb.Event {
	m.mu.Lock()
	defer m.mu.Unlock()
	revision := int64(len(m.events))
	keys := m.random.Perm(hotKeys)[:2]
	if len(m.byKey) == 0 {
		keys = m.random.Perm(keyCount)
	}
	events := []*mvccpb.Event{m.planKey(headKey, revision)}
	for _, n := range keys {
		events = append(events, m.planKey(keyName(n), revision))
	}
	m.events = append(m.events, events)
	return events
}

func (m *model) planKey(key string, revision int64) *mvccpb.Event {
	kv := &mvccpb.KeyValue{Key: []byte(key), ModRevision: revision}
	event := &mvccpb.Event{Kv: kv, PrevKv: m.lookUp(key, revision)}
	m.byKey[key] = append(m.byKey[key], event)
	if event.PrevKv != nil && key != headKey && m.random.IntN(6) == 0 {
		event.Type = mvccpb.Event_DELETE
		return event
	}
	kv.Version = event.PrevKv.GetVersion() + 1
	kv.CreateRevision = revision
	if event.PrevKv != nil {
		kv.CreateRevision = event.PrevKv.CreateRevision
	}
	kv.Lease = m.random.Int64N(leaseCount + 1)
	size := 1 + m.random.IntN(300)
	if m.random.IntN(100) == 0 {
		size = largeValueBytes
	}
	for range size {
		kv.Value = append(kv.Value, byte('a'+m.random.IntN(26)))
	}
	return event
}

// lookUp returns a key as of a revision, or nil. The caller holds mu.
func (m *model) lookUp(key string, revision int64) *mvccpb.KeyValue {
	events := m.byKey[key]
	n := sort.Search(len(events), func(i int) bool { return events[i].Kv.ModRevision > revision })
	if n == 0 || events[n-1].Type == mvccpb.Event_DELETE {
		return nil
	}
	return events[n-1].Kv
}

// list returns all keys as of a revision, in order.
func (m *model) list(revision int64) (kvs []*mvccpb.KeyValue) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(m.byKey)) {
		kv := m.lookUp(key, revision)
		if kv != nil {
			kvs = append(kvs, kv)
		}
	}
	return kvs
}

// eventsAt returns the events of a revision, or nil if it was never planned.
func (m *model) eventsAt(revision int64) []*mvccpb.Event {
	m.mu.Lock()
	defer m.mu.Unlock()
	if revision < 0 || revision >= int64(len(m.events)) {
		return nil
	}
	return m.events[revision]
}

// difference describes the first element in which two lists differ. It returns nil if they are equal.
func difference[M proto.Message](got, want []M) error {
	for i := range min(len(got), len(want)) {
		if !proto.Equal(got[i], want[i]) {
			return fmt.Errorf("got %.500s, want %.500s", fmt.Sprint(got[i]), fmt.Sprint(want[i]))
		}
	}
	if len(got) != len(want) {
		return fmt.Errorf("got %d elements, want %d", len(got), len(want))
	}
	return nil
}
