//go:build slow

package console

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// forwarder is a port that passes its connections to its targets in turn.
type forwarder struct {
	address string

	mu          sync.Mutex
	targets     []*harness.Server
	connections []net.Conn
}

func forward(t *testing.T, targets ...*harness.Server) *forwarder {
	f := &forwarder{address: harness.FreeAddress(t), targets: targets}
	listener, err := net.Listen("tcp", f.address)
	must(t, err)
	t.Cleanup(func() {
		listener.Close()
		f.moveTo()
	})
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			if !f.pass(client) {
				client.Close()
			}
		}
	}()
	return f
}

func (f *forwarder) pass(client net.Conn) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.targets) == 0 {
		return false
	}
	server, err := net.Dial("tcp", f.targets[len(f.connections)%len(f.targets)].Endpoint())
	if err != nil {
		return false
	}
	f.connections = append(f.connections, client)
	for from, to := range map[net.Conn]net.Conn{client: server, server: client} {
		go func() {
			_, _ = io.Copy(to, from)
			to.Close()
		}()
	}
	return true
}

// moveTo breaks all connections. Without targets, new ones fail too.
func (f *forwarder) moveTo(targets ...*harness.Server) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.targets = targets
	for _, connection := range f.connections {
		connection.Close()
	}
}

func ctl(t testing.TB, endpoint string, args ...string) harness.Output {
	args = append([]string{"--endpoints=" + endpoint, "--dial-timeout=1m", "--command-timeout=1m"}, args...)
	return harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: args})
}

func TestForwardedPort_NeverLeadsToALocalServerWithTheSameIDs(t *testing.T) {
	t.Parallel()
	peer := "http://" + harness.FreeAddress(t)
	same := []string{"--name=m", "--initial-advertise-peer-urls=" + peer, "--initial-cluster=m=" + peer}
	near := harness.Start(t, harness.Options{Args: same})
	far := harness.Start(t, harness.Options{Args: append(same, "--advertise-client-urls="+near.URL)})
	put := func(s *harness.Server, value string) *pb.ResponseHeader {
		r, err := s.Client(t).Put(harness.Context(t, waitTimeout), "k", value)
		must(t, err)
		return r.Header
	}
	ids := put(near, "near-server")
	if other := put(far, "far-server"); other.ClusterId != ids.ClusterId || other.MemberId != ids.MemberId {
		t.Fatalf("the IDs differ: %v and %v", ids, other)
	}
	port := forward(t, far)
	u := startUI(t, "--write", "--endpoints="+port.address)
	u.get("members").is(http.StatusOK, "!"+near.URL)

	port.moveTo()
	time.Sleep(time.Second) // a survey is reused for that long
	u.post(fmt.Sprint("change?do=delete&key=k&seen=", ids.Revision), "confirmed=1").is(http.StatusServiceUnavailable)
	u.get("members").is(http.StatusOK, "No member answers")
	port.moveTo(far)
	harness.Eventually(t, waitTimeout, "the far key", func() error {
		return contains(u.get("key?key=k").body,
			"far-server")
	})
	store{near.Client(t), t}.holds("k", "near-server", 0)

	_, err := pb.NewMaintenanceClient(far.Conn(t)).Alarm(harness.Context(t, waitTimeout),
		&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE, MemberID: ids.MemberId})
	must(t, err)
	must(t, contains(ctl(t, port.address, "doctor", "--sample=0").Stdout, "NOSPACE", "!"+near.URL))
	must(t, contains(ctl(t, port.address, "status", "--cluster").Stdout, "NOSPACE", "!"+near.URL))
	must(t, contains(ctl(t, port.address, "defrag", "--cluster").Stdout, port.address, "!"+near.URL))
}

func TestForwardedPort_ToSeveralMembers(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{})
	first, second, third := c.Members[0], c.Members[1], c.Members[2]
	port := forward(t, first.Server, second.Server, third.Server)
	for _, args := range [][]string{{"doctor", "--sample=0", "-w=json"}, {"status", "--cluster"}} {
		must(t, contains(ctl(t, port.address, args...).Stdout, first.URL, second.URL, third.URL))
	}

	port.moveTo(first.Server)
	u := startUI(t, "--endpoints="+port.address)
	u.get("members").is(http.StatusOK, "!"+first.URL, second.URL)
	port.moveTo()
	time.Sleep(time.Second) // a survey is reused for that long
	u.get("keys").is(http.StatusServiceUnavailable, "no member in --endpoints")
	u.post("doctor", "").is(http.StatusOK, port.address+": ", "!"+first.URL)
	port.moveTo(second.Server)
	harness.Eventually(t, waitTimeout, "the moved address", func() error {
		return contains(u.get("keys").body+u.get("members").body, "has no keys", "3 of 3", first.URL, "!"+second.URL)
	})
}
