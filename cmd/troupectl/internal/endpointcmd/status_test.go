package endpointcmd

import (
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// etcdctl rounds 21.47 GB twice, to 21.5 and then to 22. go-humanize does so up to version 1.0.
func TestStatusRoundsSizesAsEtcdctl(t *testing.T) {
	row := statusAnswer{Status: &pb.StatusResponse{DbSizeQuota: 20 << 30}}.row()
	if got := row[slices.Index(statusColumns, "QUOTA")]; got != "22 GB" {
		t.Errorf("a quota of 20 GiB is %s, and etcdctl prints 22 GB", got)
	}
}
