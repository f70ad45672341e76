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

// bootstrapFacts is what earlier looks have learnt against a founding.
type bootstrapFacts struct {
	// listed is the last objection of an earlier cluster.
	listed error
	// backedUp is the archive's objection, if it had one when it could last be read.
	backedUp error
}

// checkBootstrap gathers the facts about a founding, and fails unless their row allows it. empty is false for a
// restored database, which the archive has nothing against.
func (o *Opener) checkBootstrap(ctx context.Context, l *attempt, plan bootstrap.Plan, empty bool) error {
	l.Files = FilesUntouched
	l.Backup = BackupAgrees
	if o.Backup != nil && empty {
		o.gatherOwnBackup(l, plan.Cluster)
	}
	if l.Backup != BackupNotAsked {
		i := firstStart(plan)
		i.Version = !empty // for oldEtcd
		if err := o.inquire(ctx, l, i); err != nil {
			return err
		}
		o.rememberEarlierCluster(l, plan.Cluster)
	}
	switch row := Decide(l.Facts); {
	case row.Action == member.ActionBootstrap:
		o.warnOfOtherClusters(l.responses, plan.Cluster)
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
	return inquiry{q, func(responses []peers.Response) (Peers, error) {
		fact := PeersDoNotObject
		for _, a := range responses {
			for _, m := range a.Members {
				if fact, refusal := listedAs(m, a.Cluster, self, plan.Cluster); refusal != nil {
					return fact, refusal
				}
			}
			if a.Cluster == plan.Cluster && a.Lists(hasStarted) { // a member that was just restored knows of none
				fact = PeersHaveBootstrapped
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
		return PeersKnowInitialMember, fatal.Mark(bootstrap.DataLost(m.ID, self.Name, self.PeerURLs))
	case hasStarted(m) && replacement && in == planned:
		return PeersKnowInitialMember, bootstrap.DataLost(m.ID, self.Name, self.PeerURLs)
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
func (o *Opener) rememberEarlierCluster(l *attempt, planned proto.ClusterID) {
	switch f := &o.bootstrapFacts; {
	case l.Peers == PeersOfEarlierCluster:
		f.listed = l.peersErr
	case slices.ContainsFunc(l.responses, func(a peers.Response) bool { return a.Cluster == planned }):
		f.listed = nil
	case l.Peers == PeersDoNotObject && f.listed != nil:
		l.Peers = PeersOfEarlierCluster
		l.peersErr = f.listed
	}
}

func (o *Opener) warnOfOtherClusters(responses []peers.Response, planned proto.ClusterID) {
	for _, a := range responses {
		if a.Cluster != planned {
			o.Log.Warn().Str("peer-url", a.URL).Stringer("remote-cluster-id", a.Cluster).Stringer("local-cluster-id", planned).
				Msg("a peer belongs to another cluster: founding members need the same --initial-cluster and " +
					"--initial-cluster-token, and an added member needs --initial-cluster-state=existing; to correct them, " +
					"stop this member and delete its new data directory")
		}
	}
}

// gatherOwnBackup is gatherBackup for a member that would found a cluster.
func (o *Opener) gatherOwnBackup(l *attempt, planned proto.ClusterID) {
	o.planned.Store(&planned)
	if !l.learnt.BackupAsked {
		l.Backup = BackupNotAsked
		return
	}
	switch l.backupErr = o.responseFor(nil); {
	case l.backupErr == nil:
		l.Backup = BackupAgrees
		o.bootstrapFacts.backedUp = nil
	case errors.Is(l.backupErr, backuprules.ErrClusterInBackup):
		l.Backup = BackupAhead
		o.bootstrapFacts.backedUp = l.backupErr
	case o.bootstrapFacts.backedUp != nil:
		l.Backup = BackupUnknown
		l.Earlier = EarlierObjected
		l.earlierErr = o.bootstrapFacts.backedUp
	default:
		l.Backup = BackupUnknown
		l.Earlier = EarlierAgreed
	}
}
