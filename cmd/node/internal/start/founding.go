package start

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"troupe/cmd/internal/fatal"
	"troupe/cmd/node/internal/backuprules"
	"troupe/cmd/node/internal/bootstrap"
	"troupe/cmd/node/internal/peers"
	"troupe/cmd/node/member"
	"troupe/proto"
)

// With --initial-cluster-state=new, a member without a WAL founds the cluster of its flags. So does one that has lost
// its volume. The peers and the archive may know better, so they are asked before anything is written.

// untouchedError ends the opening of the files before anything in them has changed, because of the facts of the look.
type untouchedError struct{ error }

func (e untouchedError) Unwrap() error { return e.error }

// founding is what earlier looks have learnt against a founding.
type founding struct {
	// listed is the last objection of an earlier cluster.
	listed error
	// archived is the archive's objection, if it had one when it could last be read.
	archived error
}

// checkFounding gathers the facts about a founding, and fails unless their row allows it. empty is false for a restored
// database, which the archive has nothing against.
func (o *Opener) checkFounding(ctx context.Context, l *look, plan bootstrap.Plan, empty bool) error {
	l.Files = FilesUntouched
	l.Archive = ArchiveAgrees
	if o.Backup != nil && empty {
		o.gatherOwnArchive(l, plan.Cluster)
	}
	if l.Archive != ArchiveNotAsked {
		i := firstStart(plan)
		i.Version = !empty // for oldEtcd
		if err := o.inquire(ctx, l, i); err != nil {
			return err
		}
		o.rememberEarlierCluster(l, plan.Cluster)
	}
	switch row := Decide(l.Facts); {
	case row.Verdict == member.VerdictFound:
		o.warnOfOtherClusters(l.answers, plan.Cluster)
		return nil
	case row.reason != nil:
		return untouchedError{row.reason(l)}
	default:
		return untouchedError{errors.New(row.Name)}
	}
}

// firstStart is about a founder that a peer lists already, at the same URLs.
func firstStart(plan bootstrap.Plan) inquiry {
	q := peers.Question{URLs: peerURLs(plan.Members, plan.Member), Timeout: startingTimeout}
	self := plan.Members[slices.IndexFunc(plan.Members, func(m proto.Member) bool { return m.ID == plan.Member })]
	return inquiry{q, func(answers []peers.Answer) (Peers, error) {
		fact := PeersDoNotObject
		for _, a := range answers {
			for _, m := range a.Members {
				if fact, objection := listedAs(m, a.Cluster, self, plan.Cluster); objection != nil {
					return fact, objection
				}
			}
			if a.Cluster == plan.Cluster && a.Lists(hasStarted) { // a member that was just restored knows of none
				fact = PeersHaveFounded
			}
		}
		return fact, nil
	}}
}

// listedAs judges a member that the cluster `in` lists, for a founder of the cluster `planned`.
func listedAs(m proto.Member, in proto.ClusterID, self proto.Member, planned proto.ClusterID) (Peers, error) {
	sameURLs := slices.Equal(slices.Sorted(slices.Values(m.PeerURLs)), self.PeerURLs)
	replacement := sameURLs && m.ID != self.ID
	switch {
	case hasStarted(m) && m.ID == self.ID:
		return PeersKnowFounder, fatal.Mark(bootstrap.DataLost(m.ID, self.Name, self.PeerURLs))
	case hasStarted(m) && replacement && in == planned:
		return PeersKnowFounder, bootstrap.DataLost(m.ID, self.Name, self.PeerURLs)
	case hasStarted(m) && sameURLs && m.Name == self.Name: // the token has changed, or a restore has changed the IDs
		return PeersOfEarlierCluster, fmt.Errorf("cluster %s has listed it as a member that has run. To found a new "+
			"cluster, stop that one's members and start them empty: this one then follows, or else restart it. If it belongs "+
			"to that cluster, stop it first, because %w", in, bootstrap.DataLost(m.ID, self.Name, self.PeerURLs))
	case !hasStarted(m) && replacement && (in == planned || m.Name == ""): // founders have names
		return PeersHaveAdded, fmt.Errorf("member %s was added to the running cluster %s: start it with "+
			"--initial-cluster-state=existing", m.ID, in)
	}
	return PeersDoNotObject, nil
}

// rememberEarlierCluster keeps a member waiting until a peer has begun the new cluster. Silence is not enough. Suppose
// that m1 and m2 of a restored cluster lose their volumes, and m3 reboots: they would found an empty cluster. When a
// script goes host by host instead, the last host meets no old member, and begins.
func (o *Opener) rememberEarlierCluster(l *look, planned proto.ClusterID) {
	switch f := &o.founding; {
	case l.Peers == PeersOfEarlierCluster:
		f.listed = l.peersErr
	case slices.ContainsFunc(l.answers, func(a peers.Answer) bool { return a.Cluster == planned }):
		f.listed = nil
	case l.Peers == PeersDoNotObject && f.listed != nil:
		l.Peers = PeersOfEarlierCluster
		l.peersErr = f.listed
	}
}

func (o *Opener) warnOfOtherClusters(answers []peers.Answer, planned proto.ClusterID) {
	for _, a := range answers {
		if a.Cluster != planned {
			o.Log.Warn().Str("peer-url", a.URL).Stringer("remote-cluster-id", a.Cluster).Stringer("local-cluster-id", planned).
				Msg("a peer belongs to another cluster: founding members need the same --initial-cluster and " +
					"--initial-cluster-token, and an added member needs --initial-cluster-state=existing; to correct them, " +
					"stop this member and delete its new data directory")
		}
	}
}

// gatherOwnArchive is gatherArchive for a member that would found a cluster.
func (o *Opener) gatherOwnArchive(l *look, planned proto.ClusterID) {
	o.planned.Store(&planned)
	if !l.learnt.ArchiveAsked {
		l.Archive = ArchiveNotAsked
		return
	}
	switch l.archiveErr = o.answerFor(nil); {
	case l.archiveErr == nil:
		l.Archive = ArchiveAgrees
		o.founding.archived = nil
	case errors.Is(l.archiveErr, backuprules.ErrClusterArchived):
		l.Archive = ArchiveAhead
		o.founding.archived = l.archiveErr
	case o.founding.archived != nil:
		l.Archive = ArchiveUnknown
		l.Earlier = EarlierObjected
		l.earlierErr = o.founding.archived
	default:
		l.Archive = ArchiveUnknown
		l.Earlier = EarlierAgreed
	}
}
