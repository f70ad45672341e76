package membercmd

import (
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestChoose_TakesANameOrAnID(t *testing.T) {
	members := []*pb.Member{{ID: 1, Name: "m1"}, {ID: 2, Name: "db1"}, {ID: 3, Name: "2"}, {ID: 4, Name: "twin"},
		{ID: 5, Name: "twin"}, {ID: 6}}
	for word, want := range map[string]string{
		"m1": "1 <nil>", "db1": "2 <nil>", "2": "2 <nil>", "6": "6 <nil>", "ff": "ff <nil>",
		"twin": "one of the IDs 4, 5", "M1": "neither the name nor the ID", "": "never started",
	} {
		id, err := choose(members, word)
		if got := fmt.Sprintf("%x %v", id, err); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", word, got, want)
		}
	}
}
