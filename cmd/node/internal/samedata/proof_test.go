package samedata

import (
	"context"
	"crypto/rand"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/authactor"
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

func (d countedData) Digest(context.Context, proto.Revision) (uint32, error) {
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
		own.cfg.Ask = func(ctx context.Context, _ proto.Member, q peerapi.DataQuestion) (peerapi.DataResponse, error) {
			return peer.describe(ctx, q)
		}
		if result := own.compare(t.Context(), c.ask); digests != c.digests || result.proof != "" {
			t.Errorf("%s: %d digests on both sides, with the result %+v", name, digests, result)
		}
	}
}

// usersData is at revision 1, with the users of a policy.
type usersData struct {
	countedData
	state *storeactor.State
}

func (d usersData) State() *storeactor.State { return d.state }

func TestCompare_UsersDifferOnlyAtOneEntry(t *testing.T) {
	policy := func(users ...string) proto.AuthPolicy {
		var records []proto.BucketWrite
		for _, name := range users {
			record, _ := gproto.Marshal(&authpb.User{Name: []byte(name), Password: []byte(rand.Text())})
			records = append(records, proto.BucketWrite{Bucket: proto.BucketAuthUsers, Key: []byte(name), Value: record})
		}
		p, err := authactor.LoadPolicy(records)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	// A member has had its users from the entry first to the entry last.
	member := func(first, last proto.Index, users ...string) examiner {
		state := &storeactor.State{Applied: first, Revision: 1, Auth: policy(users...)}
		e := examiner{run: "run", users: new(userWatch), cfg: &Config{
			Data:        usersData{countedData{digests: new(int)}, state},
			WaitApplied: func(context.Context, proto.Index) error { return nil },
			Raft:        func() *proto.RaftStatus { return &proto.RaftStatus{Commit: 100} },
		}}
		e.users.note(state)
		state.Applied = last
		return e
	}
	for name, c := range map[string]struct {
		own, peer       examiner
		asked           bool
		differ, pending bool
	}{
		"the same, with other hashes":     {member(3, 3, "ann"), member(3, 3, "ann"), true, false, false},
		"another backup":                  {member(3, 3, "ann"), member(3, 3), true, true, false},
		"and the peer has gone on":        {member(3, 3, "ann"), member(3, 9), true, true, false},
		"a deletion that is yet to come":  {member(3, 6, "ann"), member(7, 9), true, false, true},
		"a member that has served before": {member(3, 3, "ann"), member(3, 3), false, false, false},
	} {
		c.own.cfg.Ask = func(ctx context.Context, _ proto.Member, q peerapi.DataQuestion) (peerapi.DataResponse, error) {
			return c.peer.describe(ctx, q)
		}
		got := c.own.compare(t.Context(), ask{users: c.asked})
		if (got.proof != "") != c.differ || got.usersPending != c.pending {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
