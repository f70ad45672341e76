package inspect

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestAddresses_NameAMemberOnlyIfItIsTheOneThatAnswers(t *testing.T) {
	const shared, own, tunnel = "http://127.0.0.1:2379", "http://m1.test:2379", "127.0.0.1:12379"
	members := []*pb.Member{{ClientURLs: []string{shared, own}}, {ClientURLs: []string{shared, "http://m2.test:2379"}}}
	for forwarded, want := range map[string][2]string{"": {shared, shared}, tunnel: {tunnel, own}} {
		if dialled, printed := addresses(members, members[0], forwarded); [2]string{dialled, printed} != want {
			t.Errorf("forwarded at %q: %s is dialled, and %s printed", forwarded, dialled, printed)
		}
	}
}
