package doctor

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestMigration(t *testing.T) {
	for _, c := range []struct {
		members, cluster    string
		change              func(last *member)
		failed, want, never string
	}{
		{"3.4.37 3.4.37 3.4.37", "3.4", nil, "migration", "cannot share a cluster", "ready"},
		{"3.5.9 3.5.9 3.5.9", "3.5", nil, "migration", "Upgrade it to 3.5.30", "ready"},
		{"3.6.5 3.6.5 3.6.5", "3.6", nil, "migration", "Upgrade it to 3.6.11", "ready"},
		{"3.8.0 3.8.0 3.8.0", "3.8", nil, "migration", "is unknown", "ready"},
		{"3.5.30 3.5.30 3.5.30", "3.5", nil, "", "ready; take a backup, then stop m2", "way back"},
		{"3.5.30 3.5.30 3.5.30", "3.5", func(m *member) { m.hasV2Keys = true }, "migration", "holds keys", "ready"},
		{"3.5.30", "", func(m *member) { m.metrics = nil }, "", "down meanwhile", "way back"},
		{"3.7.3", "", func(m *member) { m.metrics = nil }, "", "whether the members run etcd", "ready"},
		{"3.7.3 3.7.3 3.7.3", "3.7", nil, "", "ready", "v2 store"},
		{"3.5.30 troupe troupe", "3.5", nil, "version", "stop m0", "cancel"},
		{"3.5.30 troupe troupe", "3.5", func(m *member) { m.hash.value = 1 }, "hash version", "back to etcd 3.5", "ready"},
		{"3.5.30 3.5.30 3.5.30", "3.5", func(m *member) { m.listed[0].IsLearner = true },
			"migration", "a voter on m0, m1; a learner on m2", "ready"},
		{"troupe 3.6.12 3.6.12", "3.6", nil, "version", "downgrade enable 3.6", "v2 store"},
		{"troupe 3.7.3 3.7.3", "3.7", nil, "", "back to etcd 3.7", "not yet"},
		{"troupe troupe troupe", "3.5", nil, "", "troupectl downgrade cancel", "ready"},
		{"troupe troupe troupe", "3.5", func(m *member) { m.clusterVersion = "3.7" }, "", "one cluster version", "swap"},
		{"troupe troupe 3.5.30", "3.5", func(m *member) { m.sample, m.hash.err = sample{}, "x" },
			"members", "not yet", "cancel"},
		{"troupe troupe troupe", "3.7", nil, "", "not applicable", "move to troupe"},
	} {
		versions := strings.Fields(c.members)
		f := cluster(t, len(versions), len(versions))
		for i, m := range f.members {
			m.clusterVersion, m.listed = c.cluster, []*pb.Member{{ID: 0xa1}}
			if versions[i] != "troupe" {
				m.state.version = versions[i]
				delete(m.metrics, "troupe_version")
			}
		}
		if c.change != nil {
			c.change(f.members[len(versions)-1])
		}
		r := diagnose(f, testLimits)
		out := text(r)
		if strings.Join(r.checksWith(failed), " ") != c.failed || !strings.Contains(out, c.want) ||
			strings.Contains(out, c.never) {
			t.Errorf("%s: want failed checks %q with %q and without %q:\n%s", c.members, c.failed, c.want, c.never, out)
		}
	}
}
