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

// With --initial-cluster-state=new, a member without a WAL bootstraps the cluster that its flags describe. A member
// that has lost its volume looks the same, and would bootstrap again. The peers or the continuous backup may show that
// the cluster already exists, so the member checks both before it writes anything.

// untouchedError aborts the opening of the files before anything in them has changed. It means that the facts of this
// start attempt do not allow the member to go on.
type untouchedError struct{ error }

func (e untouchedError) Unwrap() error { return e.error }

// bootstrapFacts holds the reasons against a bootstrap that earlier start attempts of this process have found.
type bootstrapFacts struct {
	// listed is the last error which reported that an earlier cluster still lists this member, or nil.
	listed error
	// backedUp is the error which reported that the continuous backup already holds this cluster. It is nil if the last
	// successful check of the backup found no such conflict.
	backedUp error
}

// checkBootstrap checks the continuous backup and the peers before the member bootstraps a cluster. It returns an error
// unless the decision table allows the bootstrap. empty is false if the member has a restored database, and the backup
// is not checked then.
func (o *Opener) checkBootstrap(ctx context.Context, l *attempt, plan bootstrap.Plan, empty bool) error {
	l.Files = FilesUntouched
	l.Backup = BackupAgrees
	if o.Backup != nil && empty {
		o.gatherOwnBackup(l, plan.Cluster)
	}
	if l.Backup != BackupNotAsked {
		i := firstStart(plan)
		// An attempt queries the peers only once, so also request the versions that oldEtcd may need later.
		i.Version = !empty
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

// firstStart returns the query that a member sends to its peers before it bootstraps. The query detects a peer whose
// cluster already lists this member or its peer URLs.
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
			// The cluster has been bootstrapped if one of its members has started. A peer that was just restored lists no
			// started member.
			if a.Cluster == plan.Cluster && a.Lists(hasStarted) {
				fact = PeersHaveBootstrapped
			}
		}
		return fact, nil
	}}
}

// listedAs checks whether m, an entry in a peer's member list, conflicts with a bootstrap of the cluster `planned` by
// the member self. `in` is the ID of the peer's cluster. For a conflict, listedAs returns its kind and an error.
func listedAs(m proto.Member, in proto.ClusterID, self proto.Member, planned proto.ClusterID) (Peers, error) {
	sameURLs := slices.Equal(slices.Sorted(slices.Values(m.PeerURLs)), self.PeerURLs)
	replacement := sameURLs && m.ID != self.ID
	switch {
	case hasStarted(m) && m.ID == self.ID:
		return PeersKnowInitialMember, fatal.Mark(bootstrap.DataLost(m.ID, self.Name, self.PeerURLs))
	case hasStarted(m) && replacement && in == planned:
		return PeersKnowInitialMember, bootstrap.DataLost(m.ID, self.Name, self.PeerURLs)
	// The IDs differ, because --initial-cluster-token has changed or a restore has assigned new IDs.
	case hasStarted(m) && sameURLs && m.Name == self.Name:
		return PeersOfEarlierCluster, fmt.Errorf("cluster %s has listed it as a member that has run. To found a new "+
			"cluster, stop that one's members and start them empty: this one then follows, or else restart it. If it belongs "+
			"to that cluster, stop it first, because %w", in, bootstrap.DataLost(m.ID, self.Name, self.PeerURLs))
	// An entry without a name comes from `member add`, because initial members always have names.
	case !hasStarted(m) && replacement && (in == planned || m.Name == ""):
		return PeersHaveAdded, fmt.Errorf("member %s was added to the running cluster %s: start it with "+
			"--initial-cluster-state=existing", m.ID, in)
	}
	return PeersDoNotObject, nil
}

// rememberEarlierCluster keeps the member from bootstrapping after an earlier cluster was seen to list it. The member
// waits until a peer responds as a member of the new cluster, planned. The earlier cluster is remembered only in
// memory, so a restart of this process forgets it.
//
// It is not enough that the earlier cluster stops responding. Suppose that m1 and m2 of a restored cluster lose their
// volumes, and then m3, which has the data, reboots. While m3 is down, m1 and m2 would bootstrap an empty cluster.
//
// A script that deliberately recreates the cluster host by host still works. The last host sees no old member and
// bootstraps, and the waiting members follow.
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

// gatherOwnBackup sets the facts l.Backup and l.Earlier for a member that is about to bootstrap the cluster planned.
// They show whether the continuous backup already holds that cluster. gatherBackup does the same for existing files.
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
