package planner

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// The rules in this file keep apply from creating a second cluster while there is no quorum to confirm the member list.
//
// Suppose an operator has recovered the cluster by hand from m1 alone, and m2 and m3 still have the old data. If apply
// started m2 and m3, they would form a quorum of their own, and could grant a lock that m1 has already granted.

// Timeline identifies the cluster and the member that a data directory belongs to. Both IDs are 0 if the WAL could not
// be read.
type Timeline struct {
	Cluster, Member uint64
	// ForcedOut holds the IDs of the members that --force-new-cluster has removed, as recorded in this data directory.
	ForcedOut []uint64
}

// contradicts reports whether the data of two members cannot belong to the same cluster: the cluster IDs differ, or one
// member has removed the other with --force-new-cluster.
func (h Timeline) contradicts(other Timeline) bool {
	restored := h.Cluster != 0 && other.Cluster != 0 && h.Cluster != other.Cluster
	return restored || slices.Contains(h.ForcedOut, other.Member) || slices.Contains(other.ForcedOut, h.Member)
}

// mayBeReplaced reports whether the cluster of the stopped member h may have been replaced by another cluster, for
// example through a recovery by hand. If so, it notes the reason as a problem.
func (p *pass) mayBeReplaced(h Host) bool {
	if p.Cluster.Quorum && h.Entry.ID == h.Timeline.Member { // the serving cluster lists this exact member ID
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
	// Find the hosts whose data cannot be checked: those that are down, and those that have booted without their data
	// volume.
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

// checkWholeCluster refuses a restore if initial-cluster on h lists a member that the cluster directory has never had.
// This happens with an old copy of the directory, from before the cluster grew. The restore would cover only some of
// the members, and the others would keep running with the old data.
//
// The check is skipped if the cluster has a quorum, because the cluster's member list then reveals such members.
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

// knows reports whether an entry of initial-cluster belongs to a current or a revoked member of the cluster directory.
func (w World) knows(name, peerURL string) bool {
	address := ""
	if u, err := url.Parse(peerURL); err == nil {
		address = u.Hostname()
	}
	revoked := func(r Revoked) bool { return r.Name == name || slices.Contains(r.Addresses, address) }
	return w.some(func(h Host) bool { return h.wanted() && h.Address == address }) ||
		slices.ContainsFunc(w.Directory.Revoked, revoked)
}
