package membercmd

import (
	"os/exec"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestSettingsAreNotExpandedByAShell(t *testing.T) {
	const name = "a$(echo b)`echo c`\\$HOME\""
	var out strings.Builder
	printAdded(&out, "new", &clientv3.MemberAddResponse{
		Members: []*pb.Member{{ID: 1, Name: name, PeerURLs: []string{"url"}}},
	})
	_, settings, _ := strings.Cut(out.String(), "\n")
	got, err := exec.Command("sh", "-c", settings+`printf %s "$ETCD_INITIAL_CLUSTER"`).Output()
	if err != nil || string(got) != name+"=url" {
		t.Errorf("got %q, %v", got, err)
	}
}
