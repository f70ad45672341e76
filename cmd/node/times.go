package node

import (
	"context"
	"errors"

	"troupe/cmd/node/internal/config"
	"troupe/proto"
)

var errNotCompared = errors.New("the peer is not known to have this member's history")

// inheritTimes runs just before the member is ready, because a rolling restart then goes on to the next member. The
// member does not wait for the answers.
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

// peerTimes returns storeactor.CareConfig.PeerTimes.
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
		// A member that was restored, or has lost its volume, has other revisions under the same numbers.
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
