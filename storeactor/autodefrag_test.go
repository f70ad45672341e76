package storeactor

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
	"troupe/storeactor/internal/caretaker"
	"troupe/storeactor/internal/modelfile"
	"troupe/storeactor/internal/mvcc"
)

// turnsWorld is a cluster of caretakers and state machines around a made-up log, which refuses some proposals and
// reaches each member late. All databases are mostly unused, under NOSPACE.
type turnsWorld struct {
	t          *testing.T
	random     *rand.Rand
	clock      *actorstest.ManualClock
	log        []turnsEntry
	membership proto.Membership
	running    *turnsMember
}

type turnsEntry struct {
	request *pb.InternalRaftRequest
	from    *turnsMember
	reply   actors.Reply[*proto.Result]
}

type turnsMember struct {
	*turnsWorld
	file    File
	machine *mvcc.Machine
	applied int
	sizes   FileSizes
	refused bool // its last proposal
	ends    time.Time
	result  actors.Reply[struct{}]
	done    int
}

func (m *turnsMember) ProposeInTerm(proto.Term, *pb.InternalRaftRequest, actors.Reply[*proto.Result]) error {
	return errors.New("not the leader")
}

func (m *turnsMember) ProposeTo(r *pb.InternalRaftRequest, response actors.Reply[*proto.Result]) error {
	if m.refused = !m.refused && m.random.IntN(5) == 0; m.refused {
		return errors.New("no leader")
	}
	m.log = append(m.log, turnsEntry{r, m, response})
	return nil
}

func (m *turnsMember) state() *mvcc.State {
	s := *m.machine.State()
	s.Sizes, s.Membership = m.sizes, &m.membership
	return &s
}

func (m *turnsMember) defragment(result actors.Reply[struct{}]) {
	if m.running != nil {
		m.t.Errorf("two defragmentations at %v", m.clock.Now())
	}
	m.running, m.result = m, result
	m.ends = m.clock.Now().Add(time.Duration(m.random.IntN(200)) * time.Second)
}

// second is what may happen to the member in a second.
func (m *turnsMember) second() {
	for ; m.applied < len(m.log) && m.random.IntN(4) != 0; m.applied++ {
		e := m.log[m.applied]
		executeOn(m.t, m.machine, m.file, e.request)
		if e.from == m {
			e.reply.Send(&proto.Result{})
		}
	}
	if m.running != m || m.clock.Now().Before(m.ends) {
		return
	}
	if m.running = nil; m.random.IntN(8) == 0 {
		m.result.Fail(ErrDiskFull)
		return
	}
	m.sizes.Total = m.sizes.InUse
	m.done++
	m.result.Send(struct{}{})
}

func TestAutoDefrag_MembersTakeTurns(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := &turnsWorld{t: t, random: rand.New(rand.NewPCG(seed, 1)), clock: actorstest.NewManualClock()}
			steps := actorstest.NewStepper(seed)
			var members []*turnsMember
			for id := range proto.MemberID(5) {
				w.membership.Members = append(w.membership.Members, proto.Member{ID: id})
				m := &turnsMember{turnsWorld: w, file: modelfile.NewModelFile(modelfile.ModelOptions{})}
				m.machine, m.sizes = machineOn(t, m.file, 0), FileSizes{Total: 1 << 30, InUse: 1 << 20}
				_, err := caretaker.Spawn(actors.NewSystem(actors.Config{Name: "turns", Clock: w.clock, Dispatcher: steps}),
					CareConfig{DefragPercent: 40, Member: id, Proposer: m, LeaderTerm: func() proto.Term { return 0 }},
					caretaker.CaredStore{State: m.state, Defragment: m.defragment, Raises: &caretaker.QuotaRaises{},
						DiskFree: func() int64 { return math.MaxInt64 }})
				if err != nil {
					t.Fatal(err)
				}
				members = append(members, m)
			}
			for second := range 2400 {
				if second == 100 { // all have waited long enough, so their claims collide
					w.log = append(w.log, turnsEntry{request: &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{
						Action: pb.AlarmRequest_ACTIVATE, MemberID: 99, Alarm: pb.AlarmType_NOSPACE}}})
				}
				w.clock.Advance(time.Second)
				steps.Run(1000)
				for _, m := range members {
					m.second()
					steps.Run(1000)
				}
			}
			for id, m := range members {
				if m.done != 1 {
					t.Errorf("member %d defragmented %d times", id, m.done)
				}
			}
		})
	}
}
