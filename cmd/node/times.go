package node

import (
	"context"
	"errors"

	"troupe/cmd/node/internal/config"
	"troupe/proto"
)

var errNotCompared = errors.New("the peer is not known to have this member's history")

// inheritTimes makes the caretaker, the store's maintenance actor, ask each other member for its records of when past
// revisions were written. It does not wait for the responses. It runs just before this member becomes ready, because a
// rolling restart then goes on to stop the next member.
func (t *Troupe) inheritTimes() {
	members := t.Membership()
	if members == nil {
		return
	}
	for _, m := range members.Members {
		if m.ID != t.Meta.Member {
			t.Care.InheritTimes(m.ID)
		}
	}
}

// peerTimes returns the function for storeactor.CareConfig.PeerTimes, which asks a peer for the times that it has
// recorded for past revisions.
func (t *Troupe) peerTimes(seams Seams) func(context.Context, proto.MemberID) ([]*proto.RevisionNote, error) {
	ask := t.peers.Times
	if s := seams.Simulation; s != nil {
		ask = simulatedPeers(s.Peer).Times
	}
	return func(ctx context.Context, id proto.MemberID) (notes []*proto.RevisionNote, err error) {
		peer := t.Membership().Member(id)
		if peer == nil {
			return nil, nil
		}
		// On a peer that was restored, or has lost its volume, the same revision numbers stand for other writes. So ask only
		// a peer process whose data the compare actor has found to match this member's.
		run := t.Compare.AgreedRun(id)
		if run == "" {
			return nil, errNotCompared
		}
		for _, url := range peer.PeerURLs {
			limited, cancel := context.WithTimeout(ctx, config.RequestTimeout(&t.cfg))
			notes, err = ask(limited, url, run)
			cancel()
			if err == nil {
				break
			}
		}
		return notes, err
	}
}
