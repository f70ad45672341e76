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

// Some slips show only at the peers. Each has a pattern in the files and the flags that an ordinary restart lacks, so
// that asks nobody. A peer that does not answer proves nothing, and keeps no member down.

const (
	// startingTimeout is short because members that start together have bound their peer ports, but do not serve them yet.
	startingTimeout = time.Second
	// versionTimeout is for members that may start together too. A peer that misses it is left to the transport.
	versionTimeout = 2 * time.Second
	// runningTimeout is for the peers of a member that starts on its own.
	runningTimeout = 3 * time.Second
)

// inquiry is a question to the peers, with the pure function that makes a fact of their answers.
type inquiry struct {
	peers.Question
	// evaluate explains an objection with its error. Unless the question says otherwise, an objection is decisive.
	evaluate func([]peers.Response) (Peers, error)
}

// ask returns the answers of a look. Only its first question is sent, which goes to every peer that a later one needs.
func (o *Opener) ask(ctx context.Context, l *attempt, q peers.Question) []peers.Response {
	if !l.asked && len(q.URLs) > 0 {
		l.asked = true
		l.responses, _ = o.Peers.Ask(ctx, q)
	}
	return l.responses
}

// inquire sets the fact Peers. It fails only if the member is being stopped, which makes any peer seem silent.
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

// gatherPeers takes open files, to which at most one of the rules applies. A forced start leaves its member without
// peers, so only the force itself can be a slip.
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

// ranAlone is about the first start with a cluster's settings on a machine that has run without any, as the packaged
// service does once it is installed. A restart ignores --initial-cluster, so each such machine would stay a cluster of
// its own. With `existing`, this one may be about to add the listed members, so one of them must answer.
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

// eachAlone is about a cluster of one whose list has other members. If each was restored or first run without the
// cluster's flags, their clients would get different answers. It is not for a member that clients may already depend
// on, since the other could be the mistake.
func eachAlone(c *config.Config) inquiry {
	isAlone := func(a peers.Response) bool { // a joiner may know only this member so far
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

// listedQuestion goes to the other members of --initial-cluster. Members that start together answer only after their
// own looks. So each waits longer than the one whose name comes before its own, and only the first serves.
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

// restoredAlone is about the first start after a restore. A peer with the same cluster ID that knows the member from
// before was not restored, and its leader would replay the old log over the backup.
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

// forcedBesideQuorum is about a --force-new-cluster that would split a sound cluster, and drop the writes that this
// member has missed. A real recovery passes, because it lacks a quorum. So does a copy of the files at another address,
// which takes nothing from the others.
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

// forcedAgain is about a flag that has been used on the files before. It was probably left in the configuration, so it
// is enough that a majority runs. A copy passes if its original answers. Other URLs alone do not show a copy, since a
// member with data needs no --initial-advertise-peer-urls.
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

// oldEtcd is about the files of etcd 3.1 to 3.4, which must stay as they are while another member still runs that
// version. 3.0 is what any new cluster may have.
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

// checkOldEtcd is datafiles.Seams.CheckPeers.
func (o *Opener) checkOldEtcd(ctx context.Context, l *attempt, stored *proto.Membership, self proto.MemberID) error {
	if err := o.inquire(ctx, l, oldEtcd(stored, self)); err != nil || l.peersErr == nil {
		return err
	}
	return untouchedError{l.peersErr}
}

// markReplaceable marks a WAL whose damage hides applied entries, if the other voters have a quorum without it. etcd
// cuts such a WAL off and then panics at the leader's first heartbeat. This is the only mark that etcd does not share:
// the member can only be replaced, and the cluster has its data.
func (o *Opener) markReplaceable(ctx context.Context, l *attempt) {
	known := cmp.Or(datafiles.MembersOfLostWAL(l.filesErr), &proto.Membership{})
	// This member's own port is not served yet, so it does not count.
	runs := func(responses []peers.Response) bool { return majorityRuns(known, 0, responses) }
	if runs(o.ask(ctx, l, peers.Question{URLs: peerURLs(voters(known), 0), Timeout: runningTimeout, Decisive: runs})) {
		l.filesErr = fatal.Mark(l.filesErr)
	}
}

// majorityRuns reports whether the voters that have answered are a majority, together with self unless that is 0.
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

// hasResponded reports whether a peer at one of the member's URLs lists it.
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

// peerURLs returns those of all members but self.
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
