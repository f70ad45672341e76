//go:build slow

package downgrade

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/status"

	"troupe/integration/harness"
)

// limit bounds one step. etcd looks at its versions every 4 s.
const limit = time.Minute

// state is what a server says of its versions.
type state struct {
	Cluster, Storage, Target string
	Enabled                  bool
	// Page is the storage version of /version, Metric the cluster versions of /metrics, Peers the answer to members.
	Page, Metric, Peers string
}

var clusterVersionLine = regexp.MustCompile(`(?m)^etcd_cluster_version\{cluster_version="([0-9.]+)"\} ([01])$`)

func stateOf(t *testing.T, s *harness.Server) (out state) {
	t.Helper()
	r, err := pb.NewMaintenanceClient(s.Conn(t)).Status(harness.Context(t, limit), &pb.StatusRequest{})
	if err != nil {
		t.Fatalf("status of %s: %v", s.Kind, err)
	}
	out.Storage = r.StorageVersion
	out.Target, out.Enabled = r.DowngradeInfo.GetTargetVersion(), r.DowngradeInfo.GetEnabled()
	var page struct{ Etcdcluster, Storage string }
	_, body := harness.Page(t, s.URL+"/version")
	if err := json.Unmarshal([]byte(body), &page); err != nil {
		t.Fatalf("/version of %s: %v in %q", s.Kind, err, body)
	}
	out.Cluster, out.Page = page.Etcdcluster, page.Storage
	_, body = harness.Page(t, s.URL+"/metrics")
	var lines []string
	for _, m := range clusterVersionLine.FindAllStringSubmatch(body, -1) {
		lines = append(lines, m[1]+"="+m[2])
	}
	slices.Sort(lines)
	out.Metric = strings.Join(lines, " ")
	_, out.Peers = harness.Page(t, s.PeerURL+"/downgrade/enabled")
	return out
}

// reaches waits for a state in which nothing is under way any more: the storage version is the cluster's.
func reaches(t *testing.T, s *harness.Server, cluster string) {
	t.Helper()
	harness.Eventually(t, limit, fmt.Sprintf("%s at version %s", s.Kind, cluster), func() error {
		// The whole state is too costly to poll for seconds.
		if _, page := harness.Page(t, s.URL+"/version"); !strings.Contains(page, `"storage":"`+cluster+`"`) {
			return fmt.Errorf("/version: %s", page)
		}
		if now := stateOf(t, s); now.Cluster != cluster || now.Storage != cluster || now.Page != cluster {
			return fmt.Errorf("%+v", now)
		}
		return nil
	})
}

// call makes one call and gives its answer as text.
func call(t *testing.T, s *harness.Server, action pb.DowngradeRequest_DowngradeAction, version string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	r, err := pb.NewMaintenanceClient(s.Conn(t)).Downgrade(ctx, &pb.DowngradeRequest{Action: action, Version: version})
	if err != nil {
		return fmt.Sprintf("%v: %s", status.Code(err), status.Convert(err).Message())
	}
	return fmt.Sprintf("version %s, revision %d, header %v", r.Version, r.Header.GetRevision(),
		r.Header.GetClusterId() != 0 && r.Header.GetMemberId() != 0 && r.Header.GetRaftTerm() != 0)
}

const (
	validate = pb.DowngradeRequest_VALIDATE
	enable   = pb.DowngradeRequest_ENABLE
	cancel   = pb.DowngradeRequest_CANCEL
)

// An operator reads in the log how far it is: enabled, this member is ready, cancelled.
func TestDowngrade_TheLogHasAFinishLine(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "etcd has other lines")
	s := harness.Start(t, harness.Options{})
	wait := func(line string) {
		t.Helper()
		if !s.Log().Wait(harness.Context(t, limit), line) {
			t.Fatalf("the log does not say %q:\n%s", line, s.Log().Ending())
		}
	}
	if s.Log().Contains("ready to downgrade") {
		t.Error("it says so too early")
	}
	call(t, s, enable, "3.6")
	wait("a downgrade of the cluster is enabled")
	wait("The server is ready to downgrade")
	if now := stateOf(t, s); now.Storage != "3.6.0" {
		t.Errorf("it says so too early: %+v", now)
	}
	s.Kill(t)
	s.Start(t)
	wait("The server is ready to downgrade") // again, for who looks only now
	call(t, s, cancel, "")
	wait("the downgrade of the cluster is cancelled")
	reaches(t, s, "3.7.0")
}
