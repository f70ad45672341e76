package start

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"troupe/cmd/internal/fatal"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/cmd/node/internal/peers"
	"troupe/proto"
	"troupe/proto/etcdversion"
)

// Some operator errors can be detected only by asking the peers, such as a restore of only one member. Each of them
// leaves a pattern in the files and the flags that an ordinary restart does not have, so an ordinary restart asks no
// peer. A peer that does not respond proves nothing, and is never by itself a reason to refuse a start.

const (
	// startingTimeout limits a query to peers that may be starting at the same time. It is short because such peers have
	// bound their peer ports but do not serve them yet, so the query often takes the whole timeout.
	startingTimeout = time.Second
	// versionTimeout limits a query for the peers' etcd versions. These peers may also be starting at the same time. If a
	// peer does not respond in time, the peer transport checks its version later.
	versionTimeout = 2 * time.Second
	// runningTimeout limits a query to peers that should already be running, because only this member is starting.
	runningTimeout = 3 * time.Second
)

// inquiry is a query to the peers, together with the pure function that derives the fact Peers from their responses.
type inquiry struct {
	peers.Question
	// evaluate derives the value of Facts.Peers from the peers' responses, and returns an error too if the responses are a
	// reason not to start. Unless Question.Decisive is set, the query ends as soon as evaluate returns an error.
	evaluate func([]peers.Response) (Peers, error)
}

// ask returns the peers' responses for a start attempt. Only the attempt's first question that has URLs is sent, and
// later calls return the same responses. So the first question must go to every peer that a later one needs.
func (o *Opener) ask(ctx context.Context, l *attempt, q peers.Question) []peers.Response {
	if !l.asked && len(q.URLs) > 0 {
		l.asked = true
		l.responses, _ = o.Peers.Ask(ctx, q)
	}
	return l.responses
}

// inquire sends the query i to the peers, and sets l.Peers, an input of the start's decision table, from their
// responses. It returns an error only if ctx has ended because the member is being stopped. Every peer then seems
// unresponsive, so l.Peers must not be trusted.
func (o *Opener) inquire(ctx context.Context, l *attempt, i inquiry) error {
	if i.Decisive == nil {
		i.Decisive = func(responses []peers.Response) bool {
			_, refusal := i.evaluate(responses)
			return refusal != nil
		}
	}
	l.Peers, l.peersErr = i.evaluate(o.ask(ctx, l, i.Question))
	return ctx.Err()
}

// gatherPeers checks whether the peers show an operator error that concerns the open files, and stores the result in
// l.Peers. It runs at most one of the checks in this file, chosen by the files and the flags. With --force-new-cluster
// the member will have no peers left, so the only operator error to check for is the flag itself.
func (o *Opener) gatherPeers(ctx context.Context, l *attempt) error {
	f, c := o.opened.Files, o.Config
	stored := f.Restored.Membership
	alone := l.Mode == Manual && config.ListsOthers(c, stored) && config.ListsOthers(c, f.LatestMembers())
	switch {
	case l.Mode&forced != 0:
		usedBefore, err := datafiles.WasForced(c, o.Seams.Disk)
		if err != nil {
			return err
		}
		self := proto.Member{ID: f.Meta.Member, PeerURLs: config.URLStrings(c.AdvertisePeerURLs)}
		if usedBefore {
			return o.inquire(ctx, l, forcedAgain(f.LatestMembers(), self))
		}
		return o.inquire(ctx, l, forcedBesideQuorum(f.LatestMembers(), self))
	case alone && !f.FromRestore() && stored.Members[0].Name == config.Default().Name && c.Name != config.Default().Name:
		return o.inquire(ctx, l, ranAlone(c))
	case alone && !f.HasServedKeys() && (f.FromRestore() || hasStarted(stored.Members[0])):
		return o.inquire(ctx, l, eachAlone(c))
	case f.JustRestored():
		return o.inquire(ctx, l, restoredAlone(stored, f.Meta.Member, f.Meta.Cluster))
	}
	return nil
}

// ranAlone returns the inquiry for a machine that has run with the default settings, and is started with a cluster's
// settings for the first time. The packaged service runs with the defaults as soon as it is installed. A restart
// ignores --initial-cluster, so each such machine would remain a cluster of its own. The inquiry therefore refuses the
// start.
//
// With --initial-cluster-state=existing, the operator may be about to add the listed members to this member's cluster.
// In that case the start is refused only if one of the listed members responds.
func ranAlone(c *config.Config) (i inquiry) {
	existing := c.InitialClusterState == "existing"
	if existing {
		i.Question = listedQuestion(c)
	}
	i.evaluate = func(responses []peers.Response) (Peers, error) {
		if existing && len(responses) == 0 {
			return PeersDoNotObject, nil
		}
		return PeersNeverJoined, fmt.Errorf("%s holds a cluster that this machine has run alone, and --initial-cluster "+
			"names another. To found or join that, move the directory's contents aside. To keep its data, list only this "+
			"member in --initial-cluster, and add the others with `member add`", config.DataDir(c))
	}
	return i
}

// eachAlone returns the inquiry for files that contain a cluster of one member, although --initial-cluster lists more.
// Suppose that m1, m2 and m3 were each restored, or first run, without the cluster's flags. They would be three
// separate clusters, and their clients would see different data. So the start is refused if another listed member runs
// as a cluster of one too.
//
// gatherPeers skips this inquiry for a member that has already served keys. Clients may depend on that member, and the
// mistake could be at the other one.
func eachAlone(c *config.Config) inquiry {
	isAlone := func(a peers.Response) bool { // a peer that is joining this member may list only this member so far
		return len(a.Members) == 1 && !slices.Equal(a.Members[0].PeerURLs, config.URLStrings(c.AdvertisePeerURLs))
	}
	return inquiry{listedQuestion(c), func(responses []peers.Response) (Peers, error) {
		if !slices.ContainsFunc(responses, isAlone) {
			return PeersDoNotObject, nil
		}
		return PeersRunAlone, fmt.Errorf("%s holds a cluster of one, and another member of --initial-cluster runs as a "+
			"cluster of its own. Stop them, and restore each with --name, --initial-cluster and "+
			"--initial-advertise-peer-urls, or move aside a directory that never held keys. To keep separate clusters, "+
			"list only this member in --initial-cluster", config.DataDir(c))
	}}
}

// listedQuestion returns a question to the other members of --initial-cluster.
//
// A member responds only after its own start attempt has ended. If m1, m2 and m3 started together with equal timeouts,
// none would get a response, and all would serve. So the timeout grows with the position of the member's name in the
// sorted list. m1 gives up first and serves, while m2 and m3 are still waiting and get m1's response.
func listedQuestion(c *config.Config) (q peers.Question) {
	listed := config.Listed(c)
	names := slices.Sorted(maps.Keys(listed))
	place, _ := slices.BinarySearch(names, c.Name)
	q.Timeout = time.Duration(place+1) * startingTimeout
	for _, name := range names {
		if name != c.Name {
			q.URLs = append(q.URLs, listed[name]...)
		}
	}
	return q
}

// restoredAlone returns the inquiry for the first start after a restore. Suppose that m1 was restored with its old IDs,
// while m2 and m3 still run on their old data. Their leader would replay the old log over m1's restored data. So the
// start is refused if a peer with the same cluster ID lists this member as having run before.
func restoredAlone(stored *proto.Membership, self proto.MemberID, cluster proto.ClusterID) inquiry {
	knowsMember := func(a peers.Response) bool {
		return a.Cluster == cluster && a.Lists(func(m proto.Member) bool { return m.ID == self && hasStarted(m) })
	}
	q := peers.Question{URLs: peerURLs(voters(stored), self), Timeout: startingTimeout}
	return inquiry{q, func(responses []peers.Response) (Peers, error) {
		if !slices.ContainsFunc(responses, knowsMember) {
			return PeersDoNotObject, nil
		}
		return PeersNotRestored, fmt.Errorf("member %s was restored from a backup, but other members of cluster %s still "+
			"run on their old data, and they would diverge. To keep their data, remove this member and add it again with "+
			"empty directories. To go back to the backup, stop and restore all members, with a new "+
			"--initial-cluster-token. %s", self, cluster, config.WithoutQuorum)
	}}
}

// forcedBesideQuorum returns the inquiry for the first use of --force-new-cluster on these files. In a healthy cluster,
// the flag would split the cluster, and drop the writes that this member has missed. So the start is refused if a peer
// has a quorum, and lists this member at one of this member's peer URLs.
//
// A real recovery passes, because the peers have no quorum. A copy of the files at another address passes too, because
// it takes no member away from the cluster.
func forcedBesideQuorum(known *proto.Membership, self proto.Member) inquiry {
	listsSelf := func(a peers.Response) bool {
		return a.Lists(func(m proto.Member) bool { return m.ID == self.ID && sharesURL(m, self) })
	}
	q := peers.Question{URLs: peerURLs(voters(known), self.ID), Timeout: runningTimeout, Quorum: listsSelf}
	return inquiry{q, func(responses []peers.Response) (Peers, error) {
		if !slices.ContainsFunc(responses, func(a peers.Response) bool { return a.Quorum }) {
			return PeersDoNotObject, nil
		}
		return PeersHaveQuorum, notForced("would remove the other members, which have a quorum and list this one at its " +
			"peer URL")
	}}
}

// forcedAgain returns the inquiry for a --force-new-cluster that has been used on these files before. The flag was
// probably left in the configuration by mistake. So the start is already refused if a majority of the voters runs,
// counting this member, even if they have no quorum.
//
// A copy of the files at other peer URLs passes if the original member responds at the stored URLs. Different URLs
// alone do not prove that the files are a copy, because a member with data can run without
// --initial-advertise-peer-urls.
func forcedAgain(known *proto.Membership, self proto.Member) inquiry {
	q := peers.Question{URLs: peerURLs(voters(known), self.ID), Timeout: runningTimeout}
	if len(q.URLs) == 0 {
		return inquiry{q, func([]peers.Response) (Peers, error) { return PeersDoNotObject, nil }}
	}
	original := cmp.Or(known.Member(self.ID), &self)
	originalRuns := func(responses []peers.Response) bool { return hasResponded(*original, responses) }
	if !sharesURL(*original, self) {
		q.URLs = append(q.URLs, original.PeerURLs...)
		q.Decisive = originalRuns
	}
	return inquiry{q, func(responses []peers.Response) (Peers, error) {
		if originalRuns(responses) || !majorityRuns(known, self.ID, responses) {
			return PeersDoNotObject, nil
		}
		return PeersHaveMajority, notForced("has been used on these files before, and a majority of the voters runs")
	}}
}

func notForced(operatorError string) error {
	return fmt.Errorf("--force-new-cluster %s, so it has changed nothing. Remove the flag, or ETCD_FORCE_NEW_CLUSTER, "+
		"and this member rejoins the others. To remove them on purpose, stop them first. A copy must not reach them, "+
		"unless it has other peer URLs and its original runs", operatorError)
}

// oldEtcd returns the inquiry for files whose cluster version is 3.1 to 3.4. Opening would change these files, so the
// start is refused while another member still runs an etcd that old. A cluster version of 3.0 does not count, because
// any new cluster may have it.
func oldEtcd(stored *proto.Membership, self proto.MemberID) inquiry {
	q := peers.Question{Timeout: versionTimeout, Version: true}
	if v := etcdversion.Of(stored.ClusterVersion); v.Minor > 0 && v.Less(etcdversion.V35) {
		q.URLs = peerURLs(stored.Members, self)
	}
	return inquiry{q, func(responses []peers.Response) (Peers, error) {
		for _, a := range responses {
			if err := etcdversion.CheckPeer(a.Version); err != nil && slices.Contains(q.URLs, a.URL) {
				return PeersTooOld, err
			}
		}
		return PeersDoNotObject, nil
	}}
}

// checkOldEtcd is datafiles.Seams.CheckPeers. It aborts the opening of the files, before they change, if a peer runs
// etcd 3.4 or older.
func (o *Opener) checkOldEtcd(ctx context.Context, l *attempt, stored *proto.Membership, self proto.MemberID) error {
	if err := o.inquire(ctx, l, oldEtcd(stored, self)); err != nil || l.peersErr == nil {
		return err
	}
	return untouchedError{l.peersErr}
}

// markReplaceable marks l.filesErr as fatal if the WAL is corrupt, has lost entries that the database has applied, and
// a majority of the voters runs without this member. Scripts around etcd take the log level fatal to mean "delete the
// data directory and join again". That is right here: the member can only be replaced, and the cluster has its data.
//
// This is the only error that troupe logs at level fatal although etcd does not. etcd truncates such a WAL, and then
// panics at the leader's first heartbeat.
func (o *Opener) markReplaceable(ctx context.Context, l *attempt) {
	known := cmp.Or(datafiles.MembersOfLostWAL(l.filesErr), &proto.Membership{})
	// The query includes this member's own peer port. That port is not served yet, so this member is not counted.
	runs := func(responses []peers.Response) bool { return majorityRuns(known, 0, responses) }
	if runs(o.ask(ctx, l, peers.Question{URLs: peerURLs(voters(known), 0), Timeout: runningTimeout, Decisive: runs})) {
		l.filesErr = fatal.Mark(l.filesErr)
	}
}

// majorityRuns reports whether the voters that have responded are a majority. The member self counts as running without
// a response, unless self is 0.
func majorityRuns(known *proto.Membership, self proto.MemberID, responses []peers.Response) bool {
	all := voters(known)
	running := 0
	for _, voter := range all {
		if voter.ID == self || hasResponded(voter, responses) {
			running++
		}
	}
	return running > len(all)/2
}

// hasResponded reports whether a response has come from one of member's peer URLs, and lists member's ID.
func hasResponded(member proto.Member, responses []peers.Response) bool {
	return slices.ContainsFunc(responses, func(a peers.Response) bool {
		return slices.Contains(member.PeerURLs, a.URL) && a.Lists(func(m proto.Member) bool { return m.ID == member.ID })
	})
}

func sharesURL(a, b proto.Member) bool {
	return slices.ContainsFunc(a.PeerURLs, func(url string) bool { return slices.Contains(b.PeerURLs, url) })
}

func voters(m *proto.Membership) []proto.Member {
	return slices.DeleteFunc(slices.Clone(m.Members), func(m proto.Member) bool { return m.IsLearner })
}

// peerURLs returns the peer URLs of all members except self.
func peerURLs(members []proto.Member, self proto.MemberID) (urls []string) {
	for _, m := range members {
		if m.ID != self {
			urls = append(urls, m.PeerURLs...)
		}
	}
	return urls
}

// hasStarted reports whether a member has ever run: members publish their client URLs at every start.
func hasStarted(m proto.Member) bool { return len(m.ClientURLs) > 0 }
