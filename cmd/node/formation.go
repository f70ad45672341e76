package node

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"troupe/cmd/internal/fatal"
	"troupe/cmd/node/internal/bootstrap"
	"troupe/cmd/node/internal/certs"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/cmd/node/internal/sockets"
	"troupe/gateway"
	"troupe/gateway/formation"
	"troupe/gateway/lobby"
	"troupe/gateway/member"
	"troupe/proto"
	"troupe/raftactor"
)

// search is the planner of --initial-cluster-state=auto. It starts the member actor and follows it until it has a plan.
func (t *Troupe) search(ctx context.Context, seams Seams) (_ bootstrap.Plan, err error) {
	c := &t.cfg
	if err := checkListed(c); err != nil {
		return bootstrap.Plan{}, fatal.Mark(err)
	}
	id, err := datafiles.FounderID(c, seams.Disk)
	if err != nil {
		return bootstrap.Plan{}, err
	} else if id == 0 {
		id = raftactor.NewMemberID(nil, rand.Text())
	}
	ports := lobby.New()
	f := t.formation(id, seams, func(f *member.Formation) {
		f.Caller, f.FindArchive = ports.Caller, t.findArchive
		f.Damaged = t.damage.origin()
		f.KeepID = func(id proto.MemberID) error { return datafiles.KeepFounderID(c, seams.Disk, id) }
		f.HasData = func() bool {
			exists, _ := raftactor.LogExists(seams.Disk, config.WalDirOf(c)) // a failure shows when the WAL is made
			return exists
		}
		if t.backup != nil {
			f.KeepSource = func(source formation.Backup) error { return t.backup.KeepSource(config.DataDir(c), source) }
			f.RestoreCluster = t.backup.Restore
		}
	})
	t.Member, err = member.Search(t.System, member.Config{Formation: f, Election: c.Election,
		RequestTimeout: config.RequestTimeout(c), Log: t.log, Metrics: t.Registry, Waiting: seams.Waiting})
	if err != nil {
		return bootstrap.Plan{}, err
	}
	if seams.Simulation != nil {
		seams.Simulation.Searching(t.Member)
	} else if seams.sockets != nil {
		closeLobby := t.openLobby(ports, t.damage.inLobby(t.Member), seams.sockets)
		defer func() { err = errors.Join(err, closeLobby()) }()
	}
	return t.Member.AwaitPlan(ctx)
}

// checkListed requires the same text, because the peers compare URLs without resolving them.
func checkListed(c *Config) error {
	if config.Enabled(&c.Discovery) {
		return errors.New("--initial-cluster-state=auto needs --initial-cluster, and cannot be combined with discovery")
	}
	if _, err := config.InitialMembers(c); err != nil {
		return err
	}
	listed, advertised := listOf(c)[c.Name], slices.Sorted(slices.Values(URLStrings(c.AdvertisePeerURLs)))
	if !slices.Equal(listed, advertised) {
		return fmt.Errorf("--initial-cluster has %s at %v, and --initial-advertise-peer-urls is %v: with "+
			"--initial-cluster-state=auto both must be the same text", c.Name, listed, advertised)
	}
	return nil
}

// listOf returns --initial-cluster with sorted URLs. A member with data may have any value there.
func listOf(c *Config) map[string][]string {
	listed, _ := config.ParseCluster(c.InitialCluster)
	for _, urls := range listed {
		slices.Sort(urls)
	}
	return listed
}

// admitting is what a member with data needs to answer those without.
func (t *Troupe) admitting(seams Seams) *member.Formation {
	return t.formation(t.Meta.Member, seams, func(f *member.Formation) {
		f.Cluster, f.LearnersMax = t.Meta.Cluster, t.cfg.MaxLearners
		f.Linearize, f.Change = localMember{t}.Linearize, t.Raft.ChangeMembersOn
	})
}

func (t *Troupe) formation(id proto.MemberID, seams Seams, complete func(*member.Formation)) *member.Formation {
	c := &t.cfg
	token := sha256.Sum256([]byte(c.InitialClusterToken))
	f := &member.Formation{
		Self: formation.Identity{ID: id, Name: c.Name, Listed: listOf(c), Token: hex.EncodeToString(token[:]),
			StaysLearner: config.StaysLearner(c.Learner)},
		AskAll: func(ctx context.Context, urls []string, q formation.Question, timeout time.Duration) []formation.Reply {
			return formation.AskAll(ctx, t.peerHTTP, urls, q, timeout)
		},
	}
	complete(f)
	if seams.Simulation != nil {
		seams.Simulation.Formation(f)
	}
	return f
}

func (t *Troupe) findArchive(ctx context.Context) member.Archive {
	if t.cfg.Archive.URL == "" {
		return member.Archive{}
	}
	return t.backup.Find(ctx)
}

// openLobby lends the sockets to the lobby, until the function that it returns is called.
func (t *Troupe) openLobby(ports *lobby.Lobby, m lobby.Member, bound *sockets.Listeners) (closeLobby func() error) {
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
