package api

import (
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"
)

// TestTimeToLive_IsTheOfficialEncoding decodes what is encoded by hand, with every kind of number and many keys.
func TestTimeToLive_IsTheOfficialEncoding(t *testing.T) {
	many := make([][]byte, 1000)
	for i := range many {
		many[i] = fmt.Appendf(nil, "key/%0*d", i%200, i)
	}
	for _, want := range []*pb.LeaseTimeToLiveResponse{
		{ID: 7, TTL: 3, GrantedTTL: 10},
		{ID: -7, TTL: -2, GrantedTTL: 9_000_000_000},
		{ID: 1 << 62, TTL: 0, GrantedTTL: 2, Keys: [][]byte{[]byte("a"), {0xff, 0}}},
		{ID: 1, TTL: 1, GrantedTTL: 1, Keys: many},
	} {
		encoded := timeToLive(want.ID, want.TTL, want.GrantedTTL, want.Keys)
		got := new(pb.LeaseTimeToLiveResponse)
		if err := protobuf.Unmarshal(encoded, got); err != nil || !protobuf.Equal(got, want) {
			t.Errorf("decoded as %v, %v; want %v", got, err, want)
		}
	}
}
