package protections

import (
	"flag"
	"fmt"
	"maps"
	"math/big"
	"math/rand/v2"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/raft/v3/raftpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/cmd/node/internal/certs"
	"troupe/cmd/node/internal/revocations"
	"troupe/proto"
	"troupe/raftactor"
)

// The cluster simulator runs only this release. This model adds members of an earlier one, which skip publications and
// pass their databases on as snapshots. Members lag, stop, and are restored, and proposals commit late.

const store = "s"

var modelSeeds = flag.Uint64("model.seeds", 300, "the number of seeds")

type model struct {
	t       *testing.T
	random  *rand.Rand
	members []*modelMember
	// log begins at index 1. pending are the proposals that have not committed.
	log     []modelEntry
	pending []modelEntry
	// names counts the keys and the serial numbers. A key is never given to a member again once it was replaced.
	names int
}

type modelEntry struct {
	by *modelMember
	// start is the start of that member, keys are its keys then, and publication is nil if it ran the earlier release.
	start       int
	keys        []string
	publication *proto.Publication
}

type modelMember struct {
	Own
	db                  *proto.Membership
	applied             int
	earlier, down       bool
	starts              int
	ready, waitsForEcho bool
	lists               *certs.OwnLists
	planner             planner
	decoder             revocations.Decoder
}

func newModel(t *testing.T, seed uint64) *model {
	w := &model{t: t, random: rand.New(rand.NewPCG(seed, 1))}
	size := 2 + w.random.IntN(4)
	db := &proto.Membership{}
	for id := range proto.MemberID(size) {
		db.Members = append(db.Members, proto.Member{ID: id + 1})
		w.members = append(w.members, &modelMember{ID: id + 1, db: db, lists: &certs.OwnLists{},
			Backup: &proto.BackupSettings{Store: store, Keys: []string{"first"}}})
	}
	for _, m := range w.members {
		w.restart(m, w.random.IntN(2) == 0)
	}
	return w
}

func (w *model) restart(m *modelMember, earlier bool) {
	w.pending = slices.DeleteFunc(w.pending, func(e modelEntry) bool { return e.by == m })
	m.earlier, m.down, m.ready, m.planner = earlier, false, false, planner{}
	m.starts++
	w.propose(m, proto.RevocationChange{})
}

func (w *model) propose(m *modelMember, change proto.RevocationChange) {
	e := modelEntry{by: m, start: m.starts, keys: m.Backup.Keys}
	if !m.earlier {
		e.publication = m.Publication(m.db)
		e.publication.RevocationChange = change
	}
	w.pending, m.waitsForEcho = append(w.pending, e), true
}

// apply is the product's, or what an earlier release does.
func (w *model) apply(m *modelMember) {
	e := w.log[m.applied]
	r := &membershippb.ClusterMemberAttrSetRequest{Member_ID: uint64(e.by.ID),
		MemberAttributes: &membershippb.Attributes{ClientUrls: []string{"url"}}}
	if e.publication != nil {
		e.publication.AttachTo(r)
	}
	if m.earlier {
		next := *m.db
		next.Members, next.Settings = slices.Clone(next.Members), maps.Clone(next.Settings)
		next.Member(e.by.ID).ClientURLs = []string{"url"}
		delete(next.Settings, e.by.ID)
		m.db = &next
	} else {
		data, _ := gproto.Marshal(&pb.InternalRaftRequest{Header: &pb.RequestHeader{ID: 1}, ClusterMemberAttrSet: r})
		var err error
		_, m.db, err = raftactor.ReplayEntry(&raftpb.Entry{Index: new(uint64(m.applied + 1)), Data: data}, m.db, "3.7.0")
		if err != nil {
			w.t.Fatal(err)
		}
	}
	w.advance(m, m.applied+1)
}

func (w *model) advance(m *modelMember, to int) {
	for _, e := range w.log[m.applied:to] {
		if e.by == m && e.start == m.starts {
			m.ready, m.waitsForEcho = true, false
		}
	}
	m.applied = to
	w.checkKeys(m)
}

// step lets one member do what its actors would, and reports whether that was anything.
func (w *model) step(m *modelMember) bool {
	i := slices.IndexFunc(w.pending, func(e modelEntry) bool { return e.by == m })
	switch {
	case m.down:
		return false
	case i >= 0:
		w.log = append(w.log, w.pending[i])
		w.pending = slices.Delete(w.pending, i, i+1)
	case m.applied < len(w.log) && (m.waitsForEcho || m.earlier || w.random.IntN(4) > 0):
		w.apply(m)
	case m.earlier:
		return false
	default:
		change, found := m.planner.next(m.db, m.lists, &m.decoder)
		if !found && !m.mustPublish(m.db) {
			return m.applied < len(w.log)
		}
		w.propose(m, change)
	}
	return true
}

// checkKeys allows other keys than the member's own only if they are the last that a majority has had, and only if that
// was after the last start of an earlier release.
func (w *model) checkKeys(m *modelMember) {
	used := m.BackupPolicy(m.db).OtherKeys
	if m.earlier || used == nil {
		return
	}
	latest := map[proto.MemberID]modelEntry{}
	var agreed []string
	for _, e := range w.log[:m.applied] {
		latest[e.by.ID] = e
		votes, voters := map[string]int{}, len(latest)
		if agreed == nil {
			voters = len(w.members)
		}
		for _, other := range latest {
			if votes[other.keys[0]]++; 2*votes[other.keys[0]] > voters {
				agreed = other.keys
			}
		}
		if slices.ContainsFunc(slices.Collect(maps.Values(latest)), func(e modelEntry) bool { return e.publication == nil }) {
			agreed = nil
		}
	}
	if !slices.Equal(used, agreed) {
		w.t.Fatalf("m%v has %v, and uses %v after entry %d, but a majority had %v", m.ID, m.Backup.Keys, used, m.applied,
			agreed)
	}
}

func (w *model) newName() string {
	w.names++
	return fmt.Sprintf("%04x", w.names)
}

func (w *model) disturb() {
	m, other := w.members[w.random.IntN(len(w.members))], w.members[w.random.IntN(len(w.members))]
	switch w.random.IntN(12) {
	case 0, 1:
		w.restart(m, w.random.IntN(3) == 0)
	case 2:
		m.down = true
	case 3, 4: // a rollout that may miss members
		keys := []string{w.newName()}
		for _, m := range w.members {
			if w.random.IntN(4) > 0 {
				m.Backup = &proto.BackupSettings{Store: store, Keys: keys}
				w.restart(m, m.earlier)
			}
		}
	case 5, 6:
		m.lists = &certs.OwnLists{Lists: []*revocations.List{
			{Signer: "ca", Number: big.NewInt(1), Date: int64(w.names), Serials: []string{w.newName()}}}}
	case 7, 8, 9: // a leader's snapshot
		if !m.down && other.applied > m.applied {
			m.db = other.db
			w.advance(m, other.applied)
		}
	case 10:
		if w.random.IntN(4) == 0 {
			w.restore(other.db)
		}
	}
}

func (w *model) restore(snapshot *proto.Membership) {
	db := &proto.Membership{Revocations: snapshot.Revocations}
	for _, m := range w.members {
		db.Members = append(db.Members, proto.Member{ID: m.ID})
	}
	w.log = nil
	for _, m := range w.members {
		m.db, m.applied = db, 0
		w.restart(m, m.earlier)
	}
}

func (w *model) settle() {
	for range 10_000 {
		busy := false
		for _, m := range w.members {
			busy = w.step(m) || busy
		}
		if !busy {
			return
		}
	}
	w.t.Fatal("the members do not stop proposing")
}

func (m *modelMember) revoked() (serials []string) {
	for _, r := range m.decoder.Decode(m.db.Revocations) {
		serials = append(serials, r.Serials...)
	}
	return slices.Compact(slices.Sorted(slices.Values(serials)))
}

func TestMembers_ConvergeAfterRunningAnEarlierRelease(t *testing.T) {
	for seed := range *modelSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newModel(t, seed)
			for range 25 {
				w.disturb()
				for range w.random.IntN(40) {
					w.step(w.members[w.random.IntN(len(w.members))])
				}
			}
			w.settle()
			for _, m := range w.members {
				if m.down || m.earlier {
					w.restart(m, false)
					w.settle()
				}
			}
			for _, m := range w.members {
				if len(m.db.Settings) != len(w.members) {
					t.Errorf("m%v lacks the settings of %v", m.ID, m.db.WithoutSettings())
				}
				if got, want := m.revoked(), w.members[0].revoked(); !slices.Equal(got, want) {
					t.Errorf("m%v has the revocations %v, and m1 %v", m.ID, got, want)
				}
				for _, l := range m.lists.Lists {
					if !slices.Contains(m.revoked(), l.Serials[0]) {
						t.Errorf("the list of m%v is not shared", m.ID)
					}
				}
			}
		})
	}
}
