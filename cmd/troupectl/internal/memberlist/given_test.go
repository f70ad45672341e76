package memberlist

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestPreferGiven(t *testing.T) {
	own := &pb.ResponseHeader{ClusterId: 1, MemberId: 1}
	other := &pb.ResponseHeader{ClusterId: 1, MemberId: 2}
	for want, a := range map[string]response{
		"tunnel:1":                       {endpoint: "tunnel:1", header: own, given: true},
		"http://localhost:1 127.0.0.1:1": {endpoint: "127.0.0.1:1", header: own, given: true},
		"http://localhost:1 balancer:1":  {endpoint: "balancer:1", header: own},
		"http://localhost:1":             {endpoint: "other:1", header: other, given: true},
	} {
		m := newMember(own, &pb.Member{ID: 1, ClientURLs: []string{"http://localhost:1"}})
		m.preferGiven([]response{{endpoint: "down:1"}, a})
		if got := strings.Join(m.Endpoints, " "); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestKeepGiven(t *testing.T) {
	old := Member{ID: "1", Endpoints: []string{"tunnel:1"}, Given: true}
	for others, want := range map[string]string{"other:1": "tunnel:1", "tunnel:1": "advertised:1"} {
		newer := []Member{{ID: "1", Endpoints: []string{"advertised:1"}}, {ID: "2", Endpoints: []string{others}}}
		old.KeepGiven(newer)
		if got := strings.Join(newer[0].Endpoints, " "); got != want {
			t.Errorf("with the other member at %s: got %s, want %s", others, got, want)
		}
	}
}

func TestPrinted(t *testing.T) {
	const dialled = "127.0.0.1:12379"
	for advertised, want := range map[string]string{
		"https://10.0.0.1:2379": "https://10.0.0.1:2379", "http://m1.test:2379": "http://m1.test:2379",
		"http://127.0.0.2:2379": "http://127.0.0.2:2379", "http://localhost:2379": dialled,
		"https://127.0.0.1:2379": dialled, "http://[::1]:2379": dialled, "http://0.0.0.0:2379": dialled,
		"unix://m1.test:2379": dialled,
	} {
		m := Member{Given: true, Endpoints: []string{dialled}, ClientURLs: []string{advertised}}
		if got := m.Printed(dialled); got != want {
			t.Errorf("%s: got %s, want %s", advertised, got, want)
		}
	}
}

func TestPrinted_IsAnAddressOfThatMemberAlone(t *testing.T) {
	const balancer = "http://z.test:2379"
	listed := []*pb.Member{
		{ClientURLs: []string{"http://10.0.0.0:2379", "http://m0.test:2379"}},
		{ClientURLs: []string{balancer}},
		{ClientURLs: []string{balancer, "http://10.0.0.2:2379"}},
		{ClientURLs: []string{"http://10.0.0.3:2379", "http://localhost:2379"}},
	}
	for i, c := range []struct{ dialled, want string }{
		{"http://10.0.0.0:2379", "http://10.0.0.0:2379"},
		{"10.0.0.1:2379", "10.0.0.1:2379"},
		{"127.0.0.1:12379", "http://10.0.0.2:2379"},
		{"127.0.0.1:2379", "http://10.0.0.3:2379"},
	} {
		m := Member{Given: true, Endpoints: []string{c.dialled}, ClientURLs: listed[i].ClientURLs, listed: listed}
		if got := m.Printed(c.dialled); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
