package gateway

import (
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/proto"
)

// movingStore is a store in which a batch is applied whenever keys of a lease are read.
type movingStore struct{ *fakeRoom }

func (s movingStore) LeaseKeys(id proto.LeaseID) [][]byte {
	s.mu.Lock()
	s.state.Revision++
	s.mu.Unlock()
	return s.fakeRoom.LeaseKeys(id)
}

// A client that lists the keys of a lease and goes on from the header's revision misses nothing.
func TestTimeToLive_TheHeaderIsNotLaterThanTheKeys(t *testing.T) {
	var store movingStore
	e := newReadyEdge(t, func(c *Config) {
		store.fakeRoom = c.Store.(*fakeRoom)
		c.Store = store
	})
	client := newClient(t, e)
	granted, err := client.Grant(within(t), 30)
	if err != nil {
		t.Fatal(err)
	}
	left, err := client.TimeToLive(within(t), granted.ID, clientv3.WithAttachedKeys())
	if err != nil {
		t.Fatal(err)
	}
	before := int64(store.State().Revision) - 1 // the last reading gave the keys
	if left.Revision != before || len(left.Keys) != 2 {
		t.Errorf("%d keys at revision %d, before them it was %d", len(left.Keys), left.Revision, before)
	}
}
