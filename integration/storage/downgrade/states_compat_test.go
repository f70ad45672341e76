//go:build compat

package downgrade

import (
	"fmt"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/status"

	"troupe/integration/harness"
)

// step is calls that change nothing, or one that does and the version it leads to.
type step struct {
	action   pb.DowngradeRequest_DowngradeAction
	versions []string
	reaches  string
}

var spellings = []string{
	"", "3.6", "3.6.0", "3.6.1", "3.6.99", "v3.6", "3", "3.6.0.0", "3.6.", ".3.6", " 3.6", "3.6 ", "3.06", "3.6.0-alpha",
	"3.6.0-alpha+x", "3.6+meta", "3.6.0+meta", "3.6-rc.1", "3.6.x", "3.5", "3.5.0", "3.7", "3.7.0", "3.8", "4.6", "2.6",
	"-3.6.0", "3.-6.0", "3.6.-1", "+3.6.0", "3.6.0-", "3.6.0+", "03.6.0", "99999999999999999999.6.0", "3.6.0-a_b",
	"3.6.0-é", "abc", "3.6.0-01", "3,6", "0x3.6.0", "3_0.6.0", "3.6\n", "3.6.0-a..b", "3.6.0-.", "3.6.0+a+b",
	"3.6.0+a-b", "3.6.9223372036854775807", "3.6.9223372036854775808", "3.6.0-a.b+c.d", "3.6.0+_", "3.6.0+..",
}

// The refused calls change nothing: had one of them an effect, the state after the step would show it.
var steps = []step{
	{action: validate, versions: spellings},
	{action: 3, versions: []string{"", "3.6"}},
	{action: -1, versions: []string{"3.6"}},
	{action: cancel, versions: []string{"", "3.6", "abc"}}, // nothing to cancel
	{action: enable, versions: []string{"", "3.5", "3.7", "3.8", "abc"}},
	{action: enable, versions: []string{"3.6"}, reaches: "3.6.0"},
	{action: validate, versions: []string{"3.6", "3.5", "3.7", "x"}},
	{action: enable, versions: []string{"3.6", "3.5", "3.7", "x"}},
	{action: cancel, versions: []string{"anything"}, reaches: "3.7.0"},
	{action: validate, versions: []string{"3.6", "3.5", "3.7", "x"}},
	{action: enable, versions: []string{"3.6.5-rc.1+x"}, reaches: "3.6.0"},
	{action: cancel, versions: []string{""}, reaches: "3.7.0"},
}

// TestDowngrade_ResponsesAndStatesAreEtcds goes through a downgrade on both servers and compares each answer and each
// state that is reached, over gRPC, on the pages, and on the port of the members.
func TestDowngrade_ResponsesAndStatesAreEtcds(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "the test compares two servers")
	ours := harness.Start(t, harness.Options{Kind: harness.Troupe})
	etcd := harness.Start(t, harness.Options{Kind: harness.Etcd})
	for i, step := range steps {
		for _, version := range step.versions {
			got, want := call(t, ours, step.action, version), call(t, etcd, step.action, version)
			if got != want {
				t.Errorf("step %d: %v %q: %s, etcd: %s", i, step.action, version, got, want)
			}
		}
		if step.reaches != "" {
			reaches(t, ours, step.reaches)
			reaches(t, etcd, step.reaches)
		}
		if got, want := stateOf(t, ours), stateOf(t, etcd); got != want {
			t.Errorf("step %d: %+v, etcd: %+v", i, got, want)
		}
	}
}

// What etcd serves once the cluster version is 3.6 is served, too: no feature depends on it.
func TestDowngrade_TakesNoFeatureAway(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "the test compares two servers")
	var responses [2][]string
	for i, kind := range []harness.Kind{harness.Troupe, harness.Etcd} {
		s := harness.Start(t, harness.Options{Kind: kind})
		call(t, s, enable, "3.6")
		reaches(t, s, "3.6.0")
		responses[i] = features(t, s)
	}
	if !slices.Equal(responses[0], responses[1]) {
		t.Errorf("troupe at 3.6: %q\netcd at 3.6:   %q", responses[0], responses[1])
	}
}

// features calls what came with 3.6 and 3.7 and gives the codes of the answers.
func features(t *testing.T, s *harness.Server) (out []string) {
	t.Helper()
	ctx, conn := harness.Context(t, limit), s.Conn(t)
	note := func(what string, err error) { out = append(out, fmt.Sprintf("%s: %v", what, status.Code(err))) }
	_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("k"), Value: []byte("v")})
	note("put", err)
	_, err = pb.NewLeaseClient(conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: 7, TTL: 1000})
	note("grant", err)
	_, err = pb.NewMaintenanceClient(conn).HashKV(ctx, &pb.HashKVRequest{})
	note("hash", err)
	stream, err := pb.NewKVClient(conn).RangeStream(ctx, &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
	if err == nil {
		_, err = stream.Recv()
	}
	note("range stream", err)
	snapshot, err := pb.NewMaintenanceClient(conn).Snapshot(ctx, &pb.SnapshotRequest{})
	if err == nil {
		var r *pb.SnapshotResponse
		if r, err = snapshot.Recv(); err == nil {
			out = append(out, "snapshot version "+r.Version)
		}
	}
	note("snapshot", err)
	return out
}

// A downgrade to the version that all members run is over: that is how one from 3.8 ends here. The leader finds out by
// itself, and no sooner than --downgrade-check-time after the last look.
func TestDowngrade_EndsWhenAllMembersRunTheTarget(t *testing.T) {
	t.Parallel()
	for _, kind := range []harness.Kind{harness.Troupe, harness.Etcd} {
		s := harness.Start(t, harness.Options{Kind: kind, Args: []string{"--downgrade-check-time=100ms"}})
		s.Terminate(t)
		enableInFile(t, s.Dir, "3.7.0")
		s.Start(t)
		harness.Eventually(t, limit, kind.String()+" ends the downgrade", func() error {
			if now := stateOf(t, s); now.Enabled || now.Cluster != "3.7.0" {
				return fmt.Errorf("%+v", now)
			}
			return nil
		})
	}
}
