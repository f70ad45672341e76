package node

import (
	"context"
	"errors"
	"time"

	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

var errNoAnswer = errors.New("the peer does not answer")

// simulatedPeers is Simulation.Peer as a peers.Client.
type simulatedPeers func(peerURL string) *Troupe

func (s simulatedPeers) Members(_ context.Context, peerURL string) ([]proto.Member, proto.ClusterID, error) {
	peer := s(peerURL)
	if peer == nil {
		return nil, 0, errNoAnswer
	}
	return localMember{peer}.Membership().Members, peer.Meta.Cluster, nil
}

func (s simulatedPeers) Status(_ context.Context, peerURL string, cluster proto.ClusterID, id proto.MemberID) (
	peerapi.Status, error) {
	peer := s(peerURL)
	if peer == nil || peer.Meta.Cluster != cluster || peer.Meta.Member != id {
		return peerapi.Status{}, errNoAnswer
	}
	return localMember{peer}.Status(), nil
}

func (s simulatedPeers) Times(_ context.Context, peerURL, run string) ([]*proto.RevisionNote, error) {
	if s == nil {
		return nil, nil
	}
	peer := s(peerURL)
	if peer == nil || peer.Care == nil || peer.Compare.Run() != run {
		return nil, errNoAnswer
	}
	return peer.Care.RevisionTimes(), nil
}

func (simulatedPeers) DowngradeEnabled(context.Context, string) (bool, error) {
	return false, errNoAnswer
}

func (s simulatedPeers) hasLeader(_ context.Context, peerURL string) bool {
	peer := s(peerURL)
	return peer != nil && peer.Raft.Status().Leader != 0
}

// askInTurn is peers.AnyOtherVoter without goroutines.
func askInTurn(ctx context.Context, members *proto.Membership, self proto.MemberID, _ time.Duration,
	ask func(ctx context.Context, id proto.MemberID, peerURL string) bool) bool {
	for _, m := range members.Members {
		if m.ID != self && !m.IsLearner && ask(ctx, m.ID, m.PeerURLs[0]) {
			return true
		}
	}
	return false
}
