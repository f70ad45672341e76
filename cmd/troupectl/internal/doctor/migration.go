package doctor

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/coreos/go-semver/semver"

	"troupe/cmd/troupectl/internal/memberlist"
	"troupe/proto/etcdversion"
)

// waysBack describes how to go back from troupe to etcd. It is keyed by the cluster version, because an etcd that is
// older than the cluster version does not start.
var waysBack = map[string]string{
	"3.5": "swap any member back to etcd 3.5",
	"3.6": "swap any member back to etcd 3.6; once the last 3.6 member has left, run " +
		"`troupectl downgrade enable 3.6` first",
	"3.7": "swap any member back to etcd 3.7; to 3.5, only a backup from before the move leads back",
}

// isEtcd reports whether the member is known to run etcd. It is false for a member with API version 3.7 whose metrics
// could not be read, because that may be either etcd or troupe.
func (m *member) isEtcd() bool {
	return m.reachable() && !m.isTroupe() && (m.metrics != nil || m.olderThan("3.7.0"))
}

func (m *member) olderThan(version string) bool {
	v, err := semver.NewVersion(m.state.version)
	return err == nil && v.LessThan(*semver.New(version))
}

// readMigration reads the cluster version and the top-level keys of the v2 store. If the member does not serve one of
// the two pages, the corresponding fields stay empty.
func (p *probe) readMigration(ctx context.Context) {
	if !p.reachable() {
		return
	}
	var pages struct {
		EtcdCluster string
		Node        *struct{ Nodes []struct{} }
	}
	paths := []string{"/version"}
	if p.olderThan("3.6.0") {
		paths = append(paths, "/v2/keys")
	}
	for _, path := range paths {
		page, _ := p.env.Get(ctx, p.endpoint, path)
		_ = json.Unmarshal(page, &pages)
	}
	p.clusterVersion, p.servesV2 = etcdversion.Short(pages.EtcdCluster), pages.Node != nil
	p.hasV2Keys = p.servesV2 && len(pages.Node.Nodes) > 0
}

// migration is the check that reports whether the etcd members can move to troupe, what the next step is, and how to go
// back. It uses the findings of the other checks, so it must run after them.
func (j *diagnosis) migration() {
	etcds := filter(j.members, (*member).isEtcd)
	versions := groupBy(j.members, func(m *member) string { return m.clusterVersion })
	if len(etcds) == 0 && (len(versions) == 0 || versions[0].value != "3.5") {
		j.check.Status = notApplicable
		if !slices.ContainsFunc(j.members, (*member).isTroupe) {
			j.skip(nil, "whether the members run etcd or troupe")
		}
		return
	}
	j.blockers(etcds)
	j.compareRoles()
	j.note("move to troupe: " + j.nextStep(etcds))
	switch {
	case len(etcds) == len(j.reachableMembers()):
	case len(versions) == 1 && waysBack[versions[0].value] != "":
		j.note("the way back: " + waysBack[versions[0].value])
	default:
		j.skip(nil, "the way back, because the members do not report one cluster version")
	}
}

// blockers reports what must change before any of the etcd members can be replaced with troupe.
func (j *diagnosis) blockers(etcds []*member) {
	for _, g := range groupBy(etcds, func(m *member) string { return m.state.version }) {
		problem := "etcd " + g.value + " on " + names(g.members)
		oldest, older := etcdversion.MinimumRelease(g.value)
		switch m := g.members[0]; {
		case m.olderThan("3.5.0"):
			oldest, _ = etcdversion.MinimumRelease("3.5")
			j.find(warning, nil, problem+" cannot share a cluster with troupe", "Upgrade every member to etcd "+
				oldest+" first. Or take a backup, stop all members, and start troupe on each directory.")
		case oldest == "":
			j.find(warning, nil, problem+" is unknown to this troupectl", "Downgrade it to 3.7, or use a newer troupe.")
		case older:
			j.find(warning, nil, problem+" is older than the releases to move from", "Upgrade it to "+oldest+" or later.")
		}
	}
	if slices.ContainsFunc(etcds, func(m *member) bool { return m.hasV2Keys }) {
		j.find(warning, nil, "the v2 store holds keys, with which troupe does not start",
			"Move their clients to v3, copy and delete the keys through the v2 API, and remove --enable-v2.")
	} else if slices.ContainsFunc(etcds, func(m *member) bool { return m.servesV2 }) {
		j.find(warning, nil, "the v2 API is on, and troupe does not serve it", "Restart etcd without --enable-v2.")
	} else if slices.ContainsFunc(etcds, func(m *member) bool { return m.olderThan("3.6.0") }) {
		j.skip(nil, "the v2 store's members and unlisted keys: run `troupectl data verify DIR` on each stopped member")
	}
}

// compareRoles reports a member that some members list as a learner and others as a voter. etcd members wrongly list a
// learner as a voter after they have updated the learner's URLs.
func (j *diagnosis) compareRoles() {
	for _, m := range j.members {
		roles := groupBy(j.members, func(asked *member) string {
			for _, listed := range asked.listed {
				if memberlist.Hex(listed.ID) == m.ID {
					return map[bool]string{true: "a learner", false: "a voter"}[listed.IsLearner]
				}
			}
			return ""
		})
		if len(roles) > 1 {
			j.find(critical, m, "is "+describe(roles), "Unless it is being promoted right now, remove it and add it again.")
		}
	}
}

func (j *diagnosis) nextStep(etcds []*member) string {
	var first []string
	for _, f := range j.report.Findings {
		if f.Severity == critical || slices.Contains([]string{"members", "lag", "hash", "migration"}, f.Check) {
			first = append(first, f.Check)
		}
	}
	switch {
	case len(first) > 0:
		return "not yet; first fix the findings of " + strings.Join(slices.Compact(first), ", ")
	case j.listError != "":
		return "unknown without the member list"
	case len(etcds) == 0:
		return "no etcd 3.5 member is left; to finish, which closes the way back, run `troupectl downgrade cancel`"
	}
	next := etcds[0]
	if next.leads() { // the leader goes last, which saves elections
		next = etcds[len(etcds)-1]
	}
	step := "ready; take a backup, then stop " + next.Name + " and start troupe with the same flags and data directory"
	if next.voter() && len(filter(j.members, (*member).voter)) < 3 {
		step += "; with fewer than three voters, the cluster is down meanwhile"
	}
	return step
}
