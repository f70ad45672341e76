package samedata

import (
	"context"
	"testing"

	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
	"troupe/storeactor"
)

func TestPosition_Contradicts(t *testing.T) {
	for name, c := range map[string]struct {
		p, q position
		want bool
	}{
		"equal":                               {position{7, 4}, position{7, 4}, false},
		"one revision for each entry":         {position{7, 4}, position{10, 7}, false},
		"entries without a revision":          {position{7, 4}, position{10, 4}, false},
		"a joiner beside a restored cluster":  {position{0, 1}, position{10, 1_000_000_007}, false},
		"two revisions at one entry":          {position{7, 4}, position{7, 5}, true},
		"a revision that falls":               {position{7, 4}, position{10, 3}, true},
		"a founder beside a restored cluster": {position{3, 1}, position{10, 1_000_000_007}, true},
		"more revisions than entries":         {position{7, 4}, position{10, 8}, true},
	} {
		if c.p.contradicts(c.q) != c.want || c.q.contradicts(c.p) != c.want {
			t.Errorf("%s: want %v", name, c.want)
		}
	}
}

// countedData stands at one position, and counts its digests.
type countedData struct {
	Data
	at      position
	digests *int
}

func (countedData) Damage() error { return nil }

func (d countedData) State() *storeactor.State {
	return &storeactor.State{Applied: d.at.applied, Revision: d.at.revision}
}

func (d countedData) Digest(proto.Revision) (uint32, error) {
	*d.digests++
	return 1, nil
}

func TestCompare_RepeatsNoDigestWhileAMemberCatchesUp(t *testing.T) {
	for name, c := range map[string]struct {
		ask     ask
		digests int
	}{
		"the first comparison": {ask{level: 100}, 2},
		"still behind":         {ask{level: 100, agreedAt: 5}, 0},
		"caught up":            {ask{level: 50, agreedAt: 5}, 2},
	} {
		digests := 0
		at := func(p position) examiner {
			return examiner{run: "run", cfg: &Config{
				Data:        countedData{at: p, digests: &digests},
				WaitApplied: func(context.Context, proto.Index) error { return nil },
				Raft:        func() *proto.RaftStatus { return &proto.RaftStatus{Commit: 100} },
			}}
		}
		own, peer := at(position{50, 40}), at(position{100, 90})
		own.cfg.Ask = func(ctx context.Context, _ proto.Member, q peerapi.DataQuestion) (peerapi.DataAnswer, error) {
			return peer.describe(ctx, q)
		}
		if result := own.compare(t.Context(), c.ask); digests != c.digests || result.proof != "" {
			t.Errorf("%s: %d digests on both sides, with the result %+v", name, digests, result)
		}
	}
}
