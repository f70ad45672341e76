package node

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net"
	"slices"
	"time"

	"troupe/cmd/node/autobootstrap"
	"troupe/cmd/node/internal/certs"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/cmd/node/internal/sockets"
	"troupe/cmd/node/internal/startupserver"
	"troupe/cmd/node/member"
	"troupe/gateway"
	"troupe/proto"
	"troupe/raftactor"
)

// searching returns the function for start.Env.AutoBootstrap. That function builds the dependencies with which a member
// that has no usable files searches for its cluster under --initial-cluster-state=auto.
func (t *Troupe) searching(ports *startupserver.Server, seams Seams,
) func(proto.MemberID, *autobootstrap.Origin) *member.AutoBootstrap {
	c := &t.cfg
	return func(id proto.MemberID, damaged *autobootstrap.Origin) *member.AutoBootstrap {
		return t.autoBootstrap(id, seams, func(f *member.AutoBootstrap) {
			f.Caller = ports.Caller
			f.Damaged = damaged
			f.SettingsError = seams.FoundingSlip
			f.KeepID = func(id proto.MemberID) error { return datafiles.KeepInitialMemberID(c, seams.Disk, id) }
			f.HasData = func() bool {
				exists, _ := raftactor.LogExists(seams.Disk, config.WalDirOf(c)) // creating the WAL reports a disk error later
				return exists
			}
			f.FindBackup = func(context.Context) member.BackupSearchResult { return member.BackupSearchResult{} }
			if t.backup != nil {
				f.FindBackup = t.backup.Find
				f.KeepSource = func(source autobootstrap.Backup) error { return t.backup.KeepSource(config.DataDir(c), source) }
				f.RestoreCluster = t.backup.Restore
			}
		})
	}
}

// admitting returns the dependencies with which a member that has data responds to members without data, and admits
// them to its cluster.
func (t *Troupe) admitting(seams Seams) *member.AutoBootstrap {
	return t.autoBootstrap(t.Meta.Member, seams, func(f *member.AutoBootstrap) {
		f.Cluster, f.LearnersMax = t.Meta.Cluster, t.cfg.MaxLearners
		f.Linearize, f.Change = localMember{t}.Linearize, t.Raft.ChangeMembersOn
		f.ForcedOut = t.forcedOut
	})
}

func (t *Troupe) autoBootstrap(id proto.MemberID, seams Seams, complete func(*member.AutoBootstrap),
) *member.AutoBootstrap {
	c := &t.cfg
	token := sha256.Sum256([]byte(c.InitialClusterToken))
	f := &member.AutoBootstrap{
		Self: autobootstrap.Identity{ID: id, Name: c.Name, Listed: config.Listed(c), Token: hex.EncodeToString(token[:]),
			StaysLearner: config.StaysLearner(c.Learner)},
		AskAll: func(ctx context.Context, urls []string, q autobootstrap.Question,
			timeout time.Duration) []autobootstrap.Reply {
			return autobootstrap.AskAll(ctx, t.peerHTTP, urls, q, timeout)
		},
	}
	complete(f)
	if seams.Simulation != nil {
		seams.Simulation.AutoBootstrap(f)
	}
	return f
}

// openStartupServer lends the member's sockets to the startup server, which responds to peers and health probes while
// the member's data is not open yet. The returned function stops that server, and takes the sockets back.
func (t *Troupe) openStartupServer(ports *startupserver.Server, m startupserver.Member, bound *sockets.Listeners,
) (closeStartupServer func() error) {
	var lent []*sockets.Socket
	lend := func(group []*sockets.Socket, h gateway.Handshaker, serve func(net.Listener)) {
		for _, s := range group {
			l := s.Lend()
			lent = append(lent, s)
			if s.Secure {
				l = gateway.WithTLS(l, h, s.Plain)
			}
			serve(l)
		}
	}
	probes := func(l net.Listener) { ports.ServeProbes(l, m, t.Registry) }
	lend(bound.Peers, t.tls.peer.NewAcceptor(certs.PeerPort), func(l net.Listener) { ports.ServePeers(l, m) })
	lend(slices.Concat(bound.Clients, bound.Pages), t.tls.client.NewAcceptor(certs.ClientPort), probes)
	lend(bound.Metrics, t.tls.client.NewAcceptor(certs.MetricsPort), probes)
	lend(bound.Debug, t.tls.client.NewAcceptor(certs.DebugPort), probes)
	return func() (err error) {
		ports.Close()
		for _, s := range lent {
			err = errors.Join(err, s.Reclaim())
		}
		return err
	}
}

// votes reports whether the database lists this member as a voter.
func (t *Troupe) votes() bool {
	self := t.Membership().Member(t.Meta.Member)
	return self != nil && !self.IsLearner
}
