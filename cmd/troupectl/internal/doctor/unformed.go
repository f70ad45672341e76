package doctor

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/memberlist"
)

// This file diagnoses a cluster that has never had a quorum. A member responds to no gRPC call before its first quorum,
// so doctor gets no member list. But the member's metrics show that it has never had a leader. Its page /debug/cluster
// also has the member's own list of peers, with the result of calling each peer.

// peerView is the part of /debug/cluster that doctor reads.
type peerView struct {
	Cluster string       `json:"cluster_id"`
	Self    string       `json:"member_id"`
	Members []viewedPeer `json:"members"`
}

type viewedPeer struct {
	ID, Name, Error string
	PeerURLs        []string `json:"peer_urls"`
	Reachable       bool
}

func fetchPeerView(ctx context.Context, e *cli.Env, endpoint string) (v peerView, _ error) {
	page, err := e.Get(ctx, endpoint, "/debug/cluster?format=json")
	if err == nil {
		err = json.Unmarshal(page, &v)
	}
	return v, err
}

func (v peerView) self() viewedPeer {
	for _, peer := range v.Members {
		if peer.ID == v.Self {
			return peer
		}
	}
	return viewedPeer{}
}

// initialCluster returns the members as --initial-cluster lists them.
func (v peerView) initialCluster() string {
	var entries []string
	for _, peer := range v.Members {
		for _, url := range peer.PeerURLs {
			entries = append(entries, peer.Name+"="+url)
		}
	}
	return strings.Join(entries, ",")
}

// readPeerView reads /debug/cluster from a member that has never had a leader. Serving that page makes the member call
// its peers. doctor does this between its two samples of the member's metrics, so that the count of rejected TLS
// handshakes grows in that time, however rarely the member would call its peers by itself.
func (p *probe) readPeerView(ctx context.Context, debug debugPorts) {
	if !p.neverLed() {
		return
	}
	var err error
	if p.view, err = fetchPeerView(ctx, p.env, debug.endpointOf(p.member)); err != nil {
		p.viewError = memberlist.Reason(err)
	} else if name := p.view.self().Name; name != "" {
		p.Name = name
	}
}

// findAmongEndpoints recognizes a listed member that has never joined because it was started with another
// --initial-cluster or token, and so has another cluster ID. It looks among --endpoints for a process with the member's
// peer URLs, and sets p.otherCluster. The member's peer port would reveal the cluster ID only to a peer.
func (p *probe) findAmongEndpoints(ctx context.Context) {
	if len(p.Endpoints) > 0 || p.peerPort == "" || p.otherCluster != "" {
		return
	}
	for _, endpoint := range p.env.Endpoints() {
		v, err := fetchPeerView(ctx, p.env, endpoint)
		if err == nil && v.Cluster != p.Cluster && slices.Equal(v.self().PeerURLs, p.PeerURLs) {
			p.otherCluster = v.Cluster
		}
	}
}

// neverLed reports whether no leader has ever written to the member's log. A bootstrap and a restore write term 1, and
// the first election begins term 2.
func (m *member) neverLed() bool {
	return m.showsLog() && !m.follows() && m.metrics.number(walLastTerm) == 1 && !m.damaged() && !m.shortened()
}

// unformed reports whether the cluster appears never to have had a leader. It is false if any member is waiting to
// start, because that member may have corrupt data from a cluster that has worked before.
func (f facts) unformed() bool {
	mayHaveWorked := func(m *member) bool { return m.reachable() && !m.neverLed() || m.waiting != "" }
	return f.listError != "" && slices.ContainsFunc(f.members, (*member).neverLed) &&
		!slices.ContainsFunc(f.members, mayHaveWorked)
}

// formOrStop is the advice for a cluster that has never had a leader. It covers both a new cluster and a cluster that
// has lost its data, because a member that has lost its disk looks like a new member.
const formOrStop = "A new cluster, or one from a backup, forms once a majority of the members reach each other, so " +
	"resolve the other findings. But if these members had data before, stop them, and start no other without its data: " +
	"a majority of them would form an empty cluster. Check their --data-dir and its mount, and run doctor again with " +
	"all members in --endpoints."

// runUnformed runs the current check for a cluster that has never had a leader. Depending on the check, it runs a
// special version, calls usual, which is the regular check, or skips the check.
func (j *diagnosis) runUnformed(usual func()) {
	switch j.check.Name {
	case "members":
		for _, m := range filter(j.members, func(m *member) bool { return !m.reachable() }) {
			j.absent(m, false)
		}
	case "quorum":
		j.find(critical, nil, "the cluster has never formed, or its data is missing on "+
			names(filter(j.members, (*member).reachable))+", which no leader has ever reached", formOrStop)
	case "peers":
		j.unreachedPeers()
	case "configuration":
		j.differingInitialMembers()
		usual()
	case "certificates", "version", "disk":
		usual()
	default:
		j.skip(nil, "the cluster has not formed")
	}
}

const (
	bootstrapFix = "Give all members the same --initial-cluster and --initial-cluster-token. These count only for a " +
		"new data directory, so stop each member that you correct, move its directory aside, and start it. If it came " +
		"from a backup, restore it again with those values."
)

// differingInitialMembers reports members that were started with a different --initial-cluster or
// --initial-cluster-token. It compares the member IDs in each member's metrics, because those IDs are derived from the
// peer URLs and the token.
func (j *diagnosis) differingInitialMembers() {
	running := filter(j.members, (*member).reachable)
	clusters := groupBy(running, func(m *member) string {
		return strings.Join(labelValues([]*member{m}, "etcd_network_known_peers", "Remote"), ",")
	})
	if len(clusters) < 2 {
		return
	}
	var sides []string
	for _, g := range clusters {
		sides = append(sides, names(g.members))
	}
	between := " differs between " + strings.Join(sides, " and ")
	switch lists := groupBy(running, func(m *member) string { return m.view.initialCluster() }); {
	case len(lists) > 1:
		j.find(critical, nil, "--initial-cluster differs: "+describe(lists), bootstrapFix)
	case len(lists) == 1 && len(lists[0].members) == len(running):
		j.find(critical, nil, "--initial-cluster-token"+between, bootstrapFix)
	default:
		j.find(critical, nil, "--initial-cluster or --initial-cluster-token"+between, bootstrapFix)
	}
}

// callFailure describes one way in which a call to a peer can fail. It applies to an error that contains one of texts.
type callFailure struct {
	texts        []string
	problem, fix string
}

var callFailures = []callFailure{
	{[]string{"is not member"}, "answers with another member list or token",
		"With both in --endpoints, doctor says what differs. If this member already serves clients, keep its data, and " +
			"correct the others."},
	{[]string{"lookup "}, "has a name that does not resolve", "Correct the DNS or /etc/hosts on the calling members."},
	{[]string{"connection refused"}, "is closed",
		"Start the member. If it runs, make its --listen-peer-urls cover that address, and open the port in the firewall."},
	{[]string{"(not-tls)", "HTTP response"}, "differs on whether to use TLS", sameScheme},
	{[]string{"rejected certificate", "remote error"}, "fails the TLS handshake",
		`Correct the peer certificates. The member that refuses one logs the rule as "rejected connection".`},
}

var silentPeer = callFailure{problem: "does not answer",
	fix: "Open the port in the firewalls between the members. Check that the host is up, and that the URL is its own."}

func explainCall(err string) callFailure {
	for _, failure := range callFailures {
		if slices.ContainsFunc(failure.texts, func(text string) bool { return strings.Contains(err, text) }) {
			return failure
		}
	}
	return silentPeer
}

// unreachedPeers reports each peer port once for each way in which calls to it fail.
func (j *diagnosis) unreachedPeers() {
	type port struct{ name, urls, problem, fix string }
	var ports []port
	callers := map[port][]*member{}
	example := map[port]string{}
	for _, m := range filter(j.members, (*member).reachable) {
		if m.viewError != "" {
			j.skip(m, "its calls to its peers are not visible: "+m.viewError)
			j.find(warning, m, "reaches no majority of its peers",
				"Check that they run, and that their peer ports are open. Its log and its /readyz have the reason.")
		}
		for _, peer := range m.view.Members {
			if peer.Reachable {
				continue
			}
			failure := explainCall(peer.Error)
			p := port{peer.Name, strings.Join(peer.PeerURLs, ","), failure.problem, failure.fix}
			if callers[p] == nil {
				ports = append(ports, p)
				example[p] = peer.Error
			}
			callers[p] = append(callers[p], m)
		}
	}
	for _, p := range ports {
		called := &member{Name: p.name}
		j.find(warning, called, fmt.Sprintf("its peer port %s %s, as seen from %s: %s", p.urls, p.problem,
			names(callers[p]), example[p]), p.fix)
	}
}
