package node

import (
	"context"
	"errors"
	"time"

	"troupe/cmd/node/internal/peers"
	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

var errNoResponse = errors.New("the peer does not answer")

// simulatedPeers adapts the function Simulation.Peer to the interface peers.Client.
type simulatedPeers func(peerURL string) *Troupe

func (s simulatedPeers) Members(_ context.Context, peerURL string) ([]proto.Member, proto.ClusterID, error) {
	peer := s(peerURL)
	if peer == nil {
		return nil, 0, errNoResponse
	}
	return localMember{peer}.Membership().Members, peer.Meta.Cluster, nil
}

func (s simulatedPeers) Status(_ context.Context, peerURL string, cluster proto.ClusterID, id proto.MemberID) (
	peerapi.Status, error) {
	peer := s(peerURL)
	if peer == nil || peer.Meta.Cluster != cluster || peer.Meta.Member != id {
		return peerapi.Status{}, errNoResponse
	}
	return localMember{peer}.Status(), nil
}

func (s simulatedPeers) Times(_ context.Context, peerURL, run string) ([]*proto.RevisionNote, error) {
	if s == nil {
		return nil, nil
	}
	peer := s(peerURL)
	if peer == nil || peer.Care == nil || peer.Compare.Run() != run {
		return nil, errNoResponse
	}
	return peer.Care.RevisionTimes(), nil
}

func (simulatedPeers) DowngradeEnabled(context.Context, string) (bool, error) {
	return false, errNoResponse
}

// surveyed adapts a Simulation to the interface peers.Surveyed.
type surveyed struct{ *Simulation }

func (t *Troupe) surveyor(seams Seams) peers.Surveyor {
	if s := seams.Simulation; s != nil {
		return peers.Surveyor{Client: surveyed{s}, InTurn: true}
	}
	return peers.Surveyor{Client: t.peers}
}

func (s surveyed) Members(ctx context.Context, peerURL string) ([]proto.Member, proto.ClusterID, error) {
	if s.Peer == nil {
		return nil, 0, errNoResponse
	}
	return simulatedPeers(s.Peer).Members(ctx, peerURL)
}

func (s surveyed) Version(_ context.Context, peerURL string) (peerapi.Versions, error) {
	if s.PeerVersion == nil {
		return peerapi.Versions{Server: CompatibleVersion}, nil
	}
	return peerapi.Versions{Server: s.PeerVersion(peerURL)}, nil
}

// DowngradeEnabled reports that no downgrade is enabled. A real peer needs a quorum to respond to this request. The
// simulated peer is assumed to have a quorum if it has a leader, and otherwise does not respond.
func (s surveyed) DowngradeEnabled(_ context.Context, peerURL string) (bool, error) {
	if peer := s.Peer(peerURL); peer == nil || peer.Raft.Status().Leader == 0 {
		return false, errNoResponse
	}
	return false, nil
}

// askInTurn replaces peers.AnyOtherVoter in a simulation. It asks the voters one after another, without goroutines.
func askInTurn(ctx context.Context, members *proto.Membership, self proto.MemberID, _ time.Duration,
	ask func(ctx context.Context, id proto.MemberID, peerURL string) bool) bool {
	for _, m := range members.Members {
		if m.ID != self && !m.IsLearner && ask(ctx, m.ID, m.PeerURLs[0]) {
			return true
		}
	}
	return false
}
