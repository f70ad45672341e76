//go:build slow

package promises

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

func startCluster(t *testing.T, voters int, o clustertest.Options) *clustertest.Cluster {
	t.Helper()
	harness.TroupeOnly(t, "the baselines are troupe's")
	o.Kinds = clustertest.Of(voters, harness.Troupe)
	o.Args = append(o.Args, "--strict-reconfig-check=false") // or a new cluster refuses members for five seconds
	return clustertest.Start(t, o)
}

// raiseAlarm fills the lists of alarms and problems.
func raiseAlarm(t *testing.T, m *clustertest.Member) {
	t.Helper()
	clustertest.Retry(t, "raise an alarm", func(ctx context.Context) error {
		_, err := m.API.Alarm(ctx,
			&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: m.ID, Alarm: pb.AlarmType_NOSPACE})
		return err
	})
}

// requireLines returns an error unless each text is part of a line. It keeps a recording from starting too early.
func requireLines(lines []string, texts ...string) error {
	for _, text := range texts {
		if !slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, text) }) {
			return fmt.Errorf("%q is missing", text)
		}
	}
	return nil
}

// The cluster has one voter, so that the leader is known, and a learner.
func TestClusterJSONFields_KeepNamesAndTypes(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := startCluster(t, 1, clustertest.Options{})
	leader, learner := c.Members[0], c.AddLearner(t, harness.Troupe)
	raiseAlarm(t, leader)
	pages := map[string]string{"/debug": leader.URL, "/debug/cluster": leader.URL, "/debug/actors": leader.URL,
		"/members": leader.PeerURL, "/raft/probing": leader.PeerURL, "/troupe/status": leader.PeerURL,
		"/troupe/learner": learner.PeerURL}
	harness.Eventually(t, waitTimeout, "the released JSON fields", func() error {
		found, err := pageFields(t, pages)
		if err != nil {
			return err
		}
		// TestJSONFields_KeepNamesAndTypes has the rest of /debug/actors. A voter's learner_role and leader_placement
		// are null, not numbers.
		found = slices.DeleteFunc(found, func(line string) bool {
			return strings.HasPrefix(line, "/debug/actors ") && !strings.Contains(line, " .health.") ||
				strings.HasSuffix(line, ".learner_role number") || strings.HasSuffix(line, ".leader_placement number")
		})
		if err := requireLines(found, ".members[].alarms[]", ".health.alarms[]", ".members[].links[]"); err != nil {
			return err
		}
		return compare(t, "cluster-fields.txt", found)
	})
}

// These metrics exist only with peers, TLS, authentication, an audit log or backups, or after a certain event.
func TestClusterMetrics_KeepNamesTypesAndLabels(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	ca := testpki.NewCA("ca")
	c := startCluster(t, 1, clustertest.Options{CA: ca, Args: []string{"--bcrypt-cost=4", "--audit-log=audit.log",
		"--backup-dir=backups", "--learner-role=auto", "--learner-promote-after=1s"}})
	first := c.Members[0]
	c.AddLearner(t, harness.Troupe)
	must(t, first.Certs.SetLeaf(ca.Issue(testpki.Local("member"))))
	failHandshake(t, first)
	c.EnableAuth(t)
	harness.Eventually(t, waitTimeout, "the released metrics", func() error {
		found := metrics(t, first.Server)
		return errors.Join(compare(t, "cluster-metrics.txt", found),
			requireLines(found, "automatic_member_changes", "tls_reloads", "tls_rejected"))
	})
}

func failHandshake(t *testing.T, m *clustertest.Member) {
	conn, err := net.Dial("tcp", m.Endpoint())
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	_, err = conn.Write([]byte("GET / HTTP/1.0\r\n\r\n"))
	must(t, err)
}
