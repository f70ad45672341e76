package planner

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// A recovery by hand continues the cluster from one member, say m1, and leaves m2 and m3 with the old data. If m2 and
// m3 start again, they have a quorum of their own, and grant a lock that m1 has granted. The rules in this file keep
// apply from making such a second cluster while no quorum can say who the members are.

// Timeline is what a member's data says about its cluster. The IDs are 0 if the WAL could not be read.
type Timeline struct {
	Cluster, Member uint64
	// ForcedOut are the members that --force-new-cluster has removed in this data.
	ForcedOut []uint64
}

// contradicts reports whether two members' data cannot be of one cluster.
func (h Timeline) contradicts(other Timeline) bool {
	restored := h.Cluster != 0 && other.Cluster != 0 && h.Cluster != other.Cluster
	return restored || slices.Contains(h.ForcedOut, other.Member) || slices.Contains(other.ForcedOut, h.Member)
}

// mayBeReplaced reports whether another cluster may have taken the place of a stopped member's, and notes why.
func (p *pass) mayBeReplaced(h Host) bool {
	if p.Cluster.Quorum && h.Entry.ID == h.Timeline.Member { // the cluster that serves lists this very member
		return false
	}
	if p.on(guardReplaced) && p.some(func(o Host) bool {
		return p.own(o) && o.Data &&
			h.Timeline.contradicts(o.Timeline)
	}) {
		p.note(`the members' data is of different clusters, as after a recovery by hand, so apply does not start them. ` +
			`Run "troupectl cert revoke NAME" for each member that was left behind, and then apply again`)
		return true
	}
	// A host that has booted without its data volume shows no more than one that is down.
	silent := p.where(func(o Host) bool { return !o.Responds && (o.wanted() && !o.reachable() || p.own(o) && !o.Data) })
	if p.Cluster.Quorum || len(silent) == 0 || !h.stoppedByHand() {
		return false
	}
	p.note(fmt.Sprintf(`%s was stopped by hand, and %s does not answer or lacks its data, so it may have continued as a `+
		`cluster of its own. If you are sure that it has not, run "ssh %s sudo systemctl start --no-block troupe"`,
		h.Name(), silent[0].Name(), h.Address))
	return true
}

// stoppedByHand reports whether neither a failure nor an interrupted apply explains why a member is stopped.
func (h Host) stoppedByHand() bool {
	restored := h.Restore.Phase == Released && !h.Enabled
	return !h.Retrying && !h.MarksBootstrap && !h.Changing && !restored
}

// checkWholeCluster refuses to restore only a part of a cluster, as a copy of the directory from before its growth
// would. The other members would go on with the old data. With a quorum, the cluster's own list shows them.
func (p *pass) checkWholeCluster(h Host) {
	if ownership := p.ownership(h); p.Cluster.Quorum || !h.Data || ownership != ours && ownership != retired {
		return
	}
	for entry := range strings.SplitSeq(h.Config.Members, ",") {
		name, peerURL, _ := strings.Cut(entry, "=")
		if name != "" && !p.knows(name, peerURL) {
			p.refuse(allowCertificates,
				fmt.Sprintf("%s lists the member %s, which this directory has never had, so a restore would "+
					"leave a second cluster. If this is an older copy of the directory, use the newest. If that member stays "+
					"off for good, take it out of initial-cluster in /etc/troupe/troupe.yaml on %s", h.Name(), entry, h.Address))
		}
	}
}

// knows reports whether an entry of initial-cluster is a member of the directory, or a revoked one.
func (w World) knows(name, peerURL string) bool {
	address := ""
	if u, err := url.Parse(peerURL); err == nil {
		address = u.Hostname()
	}
	revoked := func(r Revoked) bool { return r.Name == name || slices.Contains(r.Addresses, address) }
	return w.some(func(h Host) bool { return h.wanted() && h.Address == address }) ||
		slices.ContainsFunc(w.Directory.Revoked, revoked)
}
