package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"troupe/cmd/troupectl/internal/memberlist"
)

const activePeers = "etcd_network_active_peers"

func (f facts) majority() int { return len(filter(f.members, (*member).voter))/2 + 1 }

// server returns a voter that commands can be sent to, or nil if there is no proof of a quorum.
func (f facts) server() *member { return first(f.members, (*member).serves) }

// link reports whether any other member that has a leader is connected to m. known is false if there is no such member
// whose metrics could be read.
func (f facts) link(m *member) (connected, known bool) {
	peers := filter(f.members, func(p *member) bool { return p != m && p.follows() && p.metrics != nil })
	if troupes := filter(peers, (*member).isTroupe); len(troupes) > 0 {
		peers = troupes // prefer troupe members, because etcd can report a frozen peer as active
	}
	return slices.ContainsFunc(peers, func(p *member) bool {
		return value(p.metrics.find(activePeers, "Remote", m.ID)) > 0
	}), len(peers) > 0
}

// listFix returns the advice for the case that no endpoint has returned the member list. It need not cover TLS
// failures, because their error texts already contain the fix.
func (f facts) listFix() string {
	switch {
	case slices.ContainsFunc(f.members, func(m *member) bool { return m.waiting != "" }):
		return "The members that wait say above what they need."
	case slices.ContainsFunc(f.members, func(m *member) bool { return !m.unreached }):
		return "Check the credentials, and give a running voter in --endpoints. On etcd, a password login needs a " +
			"quorum; a client certificate does not."
	}
	return "Fix what each endpoint reports above, or give a running voter in --endpoints."
}

func (j *diagnosis) reachability() {
	if j.listError != "" {
		j.find(critical, nil, j.listError, j.listFix())
	}
	server := j.server()
	for _, m := range j.members {
		connected, known := j.link(m)
		removable := known && !connected && server != nil && len(j.hashGroups()) < 2
		switch {
		case j.listError != "", m.detached(), m.inState("damaged"), j.stalled(m):
		case m.waiting != "":
			j.find(warning, m, "is running but waits: "+m.waiting, "It goes on once that is resolved. Its log has more.")
		case m.statusError == memberlist.NoEndpoint && connected:
			j.find(warning, m, "is connected to its peers, but the member list lacks its client URLs",
				"Add its URL to --endpoints. Unless it is still starting, an early etcd 3.5 did not store them: upgrade it "+
					"if it runs one, and restart it.")
		case !m.reachable() && connected:
			j.find(warning, m, "is connected to its peers but does not answer here: "+m.statusError,
				"If it is not hung, check its --advertise-client-urls, its certificate and the route to "+m.endpoint+".")
		case !m.follows() && j.foreign(m):
			j.wrongCluster(m, removable)
		case !m.reachable():
			j.absent(m, removable)
		case !m.follows() && server != nil:
			j.find(warning, m, "has no leader, although the cluster has one",
				"Restore the traffic between its peers and "+strings.Join(m.PeerURLs, ", ")+
					", and check the peer certificates. Its log has the reason.")
		case m.statusError != "" && m.Learner: // learners refuse logins
			j.skip(m, m.statusError)
		case m.statusError != "":
			j.find(warning, m, "is running but refuses clients: "+m.statusError,
				"A member needs a quorum to finish starting and for logins. If there is one, read its log.")
		case m.readError != "" && server != nil:
			j.find(warning, m, "fails linearizable reads: "+m.readError,
				cmp.Or(j.lagAdvice(m), "Look for a full or stalled disk, a slow link, or a stuck actor."), j.command(m, "top"))
		}
	}
}

func (j *diagnosis) quorum() {
	voters := filter(j.members, (*member).voter)
	if j.listError != "" {
		if up := filter(voters, (*member).reachable); len(up) > 0 && !slices.ContainsFunc(up, (*member).follows) {
			j.noQuorum("no quorum: no leader is known to " + names(up))
		}
		return
	}
	if j.server() == nil && j.quorumDespiteStalls(voters) {
		return
	}
	if j.server() == nil {
		j.noQuorum(fmt.Sprintf("no quorum: no voter completes a linearizable read; %d of %d answer, %d must "+
			"reach each other", len(filter(voters, (*member).reachable)), len(voters), j.majority()))
		return
	}
	missing := filter(voters, func(m *member) bool {
		if m.reachable() {
			failsReads := m.readError != "" && !m.inState("damaged") // a member with a corrupt database still votes
			return !m.follows() || failsReads || j.stalled(m)
		}
		connected, known := j.link(m)
		if connected || !known {
			j.skip(m, "no answer")
		}
		return known && !connected
	})
	working := len(voters) - len(missing)
	if working > j.majority() || len(voters) == 1 {
		return
	}
	fix := "Add a third voter; see Grow in docs/clustering.md."
	if learner := first(j.members, func(m *member) bool { return m.Learner && m.follows() }); learner != nil {
		fix = "Promote " + learner.Name + ", unless it is read-only, or add a third voter; see Grow in docs/clustering.md."
	}
	if len(missing) > 0 {
		fix = "Bring back " + names(missing) + " before you stop any other member."
	}
	j.find(warning, nil, fmt.Sprintf("no margin: %d of %d voters work, and one more failure stops the cluster",
		working, len(voters)), fix)
}

func (j *diagnosis) lag() {
	for _, m := range j.reachableMembers() {
		if m.inState("damaged") { // such a member applies nothing, and gets its own finding
			continue
		}
		if behind := j.behind(m.state.applied); behind > j.limits.lag {
			j.find(warning, m, fmt.Sprintf("is %d entries behind", behind),
				"A member that has just started catches up by itself. "+j.lagAdvice(m))
		}
	}
}

func (j *diagnosis) peers() {
	if len(j.members) == 1 {
		j.check.Status = notApplicable
	}
	for _, m := range j.scraped() {
		var cut, distant []*member
		for _, peer := range filter(j.members, func(p *member) bool { return p.ID != m.ID && p.reachable() }) {
			slow, total := slower(m.metrics.find("etcd_network_peer_round_trip_time_seconds", "To", peer.ID),
				j.limits.peerLatency)
			switch {
			case value(m.metrics.find(activePeers, "Remote", peer.ID)) == 0:
				cut = append(cut, peer)
			case total == 0:
				j.skip(m, "no round trip to "+peer.Name+" has been measured yet")
			case 2*slow > total:
				distant = append(distant, peer)
			}
		}
		if len(cut) > 0 {
			j.find(warning, m, "is not connected to "+names(cut),
				"Check the firewall and the peer certificates. If a member has moved, `troupectl member list` must "+
					"show its new peer URL; docs/members.md says how to change that. Its log has the reason.")
		}
		if len(distant) > 0 {
			j.find(warning, m, fmt.Sprintf("most round trips to %s took over %s", names(distant), j.limits.peerLatency),
				"Check the network and CPU load. If the distance is intended, give all members a --heartbeat-interval "+
					"of one round trip and an --election-timeout of ten. "+
					"Then give doctor a limit above the round trip, as in `troupectl doctor --max-peer-latency 500ms`.")
		}
	}
}
