package actors_test

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"troupe/actors"
)

// fairRig has an actor that takes a note only while it has credit. A note's from is its queue, and its size its cost.
type fairRig struct {
	*stage
	ref    actors.Ref[*note]
	queues []*actors.FairQueue[*note]
	credit int
	served []*note
	ids    int
}

// newFairRig gives each client so many queues, which are numbered through.
func newFairRig(t *testing.T, seed uint64, b actors.Bound, queues ...int) *fairRig {
	r := &fairRig{stage: newStage(t, seed)}
	for _, n := range queues {
		r.addClient(n)
	}
	route := func(n *note) (*actors.FairQueue[*note], int64) { return r.queues[n.from], int64(n.size) }
	hold := func(self actors.Self[*note]) error {
		self.Hold(r.credit == 0)
		return nil
	}
	r.ref = r.spawn(actors.Spec[*note]{Policy: actors.Lanes(actors.Reject[*note](bound(1)), actors.Fair(b, route)),
		Tick: func(int) *note { return &note{from: -1} },
		Behavior: func() actors.Behavior[*note] {
			return &script{start: hold, handle: func(self actors.Self[*note], batch []*note) {
				if n := batch[0]; n.from >= 0 {
					r.credit, r.served = r.credit-1, append(r.served, n)
					n.reply.Send(n.id)
				}
				_ = hold(self)
			}}
		}})
	return r
}

func (r *fairRig) addClient(queues int) *actors.FairClient[*note] {
	client := new(actors.FairClient[*note])
	for range queues {
		r.queues = append(r.queues, client.NewQueue())
	}
	return client
}

func (r *fairRig) send(queue, cost int) (*note, error) {
	r.ids++
	n := asked(queue, r.ids)
	n.size = cost
	return n, r.ref.Tell(actors.Normal, n)
}

// serve gives credit for one note, and returns it.
func (r *fairRig) serve() *note {
	before := len(r.served)
	r.credit = 1
	r.ref.Tick()
	r.run()
	if r.credit = 0; len(r.served) == before {
		r.ref.Tick()
		r.run()
		return nil
	}
	return r.served[before]
}

func TestFair_KeepsEachQueuesOrderAndAnswersOnce(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 1))
		r := newFairRig(t, seed, bound(1+random.IntN(40)), 1, 3, 2)
		var admitted []*note
		for range 300 {
			switch queue := random.IntN(len(r.queues)); random.IntN(5) {
			case 0:
				r.serve()
			case 1:
				r.queues[queue].Charge(random.Int64N(2000) - 1000)
			default:
				if n, err := r.send(queue, random.IntN(1000)); err == nil {
					admitted = append(admitted, n)
				} else if !errors.Is(err, actors.ErrFull) {
					t.Fatal(err)
				}
			}
		}
		if waiting := len(admitted) - len(r.served); r.ref.Depth(actors.Normal) != waiting {
			t.Fatalf("seed %d: depth %d, and %d wait", seed, r.ref.Depth(actors.Normal), waiting)
		}
		if seed%2 == 0 {
			r.ref.Retire()
			r.run()
		} else if err := r.ref.Stop(soon(t)); err != nil {
			t.Fatal(err)
		}
		for _, n := range admitted {
			if served := slices.Contains(r.served, n); n.answers.Load() != 1 || served != (n.failed() == nil) ||
				seed%2 == 0 && !served {
				t.Fatalf("seed %d: note %d has %d answers, %v", seed, n.id, n.answers.Load(), n.failed())
			}
		}
		for queue := range r.queues {
			other := func(n *note) bool { return n.from != queue }
			got, sent := slices.DeleteFunc(slices.Clone(r.served), other), slices.DeleteFunc(slices.Clone(admitted), other)
			if !slices.Equal(got, sent[:len(got)]) {
				t.Fatalf("seed %d: queue %d is out of order", seed, queue)
			}
		}
	}
}

func TestFair_TheRealCostDecidesWhoGoesNext(t *testing.T) {
	for _, queues := range [][]int{{2}, {1, 1}} {
		r := newFairRig(t, 1, bound(10), queues...)
		_, _ = r.send(0, 10)
		_, _ = r.send(1, 10)
		r.queues[0].Charge(100)
		if r.serve().from != 1 {
			t.Errorf("queues %v: the charge is ignored", queues)
		}
	}
}

// The other half may go to the oldest messages.
func TestFair_SharesHalfOfTheCostAmongClientsAndThenQueues(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 2))
		r := newFairRig(t, seed, bound(1000), 1, 4)
		costs, used := make([]int, 5), make([]int, 5)
		for queue := range costs {
			costs[queue] = 10 + random.IntN(100)
			for range 1 + random.IntN(50) {
				_, _ = r.send(queue, costs[queue])
			}
		}
		for range 3000 {
			n := r.serve()
			used[n.from] += costs[n.from]
			_, _ = r.send(n.from, n.size)
		}
		all := used[0] + used[1] + used[2] + used[3] + used[4]
		for queue, part := range []int{2, 8, 8, 8, 8} {
			if want := all / part / 2; used[queue] < want*95/100 {
				t.Fatalf("seed %d: costs %v, use %v", seed, costs, used)
			}
		}
	}
}

func TestFair_AModestSenderGoesNextHoweverManyWait(t *testing.T) {
	r := newFairRig(t, 1, bound(1000), 2, 1)
	for range 900 {
		_, _ = r.send(0, 100)
	}
	for round := range 100 {
		for range 5 {
			r.serve()
		}
		// It is another connection of the greedy client, or another client.
		if modest, _ := r.send(1+round%2, 10); r.serve() != modest {
			t.Fatalf("round %d: it has to wait", round)
		}
	}
}

func TestFair_ABurstBesideACrowdWaitsAtMostTwiceAsLongAsInArrivalOrder(t *testing.T) {
	const crowd, burst = 100, 200
	r := newFairRig(t, 1, bound(1000), slices.Repeat([]int{1}, 1+crowd)...)
	for i := range 3 * crowd {
		_, _ = r.send(1+i%crowd, 1000)
	}
	for range burst {
		_, _ = r.send(0, 1000)
	}
	left := burst
	for range 2 * (3*crowd + burst) {
		if n := r.serve(); n.from == 0 {
			left--
		} else {
			_, _ = r.send(n.from, 1000)
		}
	}
	if left > 0 {
		t.Errorf("%d of the burst still wait", left)
	}
	next, _ := r.send(0, 1000)
	for turns := 0; r.serve() != next; turns++ {
		if turns > 2*crowd {
			t.Fatal("the burst has left its client in debt")
		}
	}
}

func TestFair_RefundsPutNobodyAheadOfANewcomer(t *testing.T) {
	r := newFairRig(t, 1, bound(1000), 1, 1)
	for range 200 {
		_, _ = r.send(0, 1000)
	}
	for range 100 {
		r.serve()
		r.queues[0].Charge(-1000)
	}
	if modest, _ := r.send(1, 10); r.serve() != modest {
		t.Error("it has to wait")
	}
}

// Each newcomer has used nothing, and there is always one.
func TestFair_NobodyStarves(t *testing.T) {
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 3))
		r := newFairRig(t, seed, bound(1000))
		own := r.addClient(1)
		const costMax, cheap = 1000, 100
		for range 20 {
			_, _ = r.send(0, 1+random.IntN(costMax))
		}
		for left, turns := 20, 0; left > 0; turns++ {
			if seed%2 == 0 {
				r.addClient(1)
			} else {
				r.queues = append(r.queues, own.NewQueue())
			}
			_, _ = r.send(len(r.queues)-1, cheap)
			if r.serve().from == 0 {
				left, turns = left-1, 0
			}
			// The level rises by a newcomer's cost for each round through all that wait.
			if waiting := r.ref.Depth(actors.Normal) + 2; turns > waiting*(costMax/cheap+2) {
				t.Fatalf("seed %d: not served for %d turns", seed, turns)
			}
		}
	}
}

func TestFair_AFullLaneRefusesWhoHasMost(t *testing.T) {
	r := newFairRig(t, 1, bound(10), 2, 1)
	admitted := func(queue int) (n int) {
		for range 100 {
			if _, err := r.send(queue, 1); err == nil {
				n++
			}
		}
		return n
	}
	if greedy, own, other := admitted(0), admitted(1), admitted(2); greedy != 10 || own != 10 || other != 0 {
		t.Errorf("admitted %d, %d of its other queue, and %d at twice the bound", greedy, own, other)
	}
	for range 5 {
		r.serve()
	}
	if greedy, other := admitted(0), admitted(2); greedy > 1 || other < 4 {
		t.Errorf("admitted %d of the greedy client and %d of the other", greedy, other)
	}
	if s := statsOf(t, r.sys, "actor").Lanes[1]; s.Policy != "fair" || s.Depth != 20 || s.Rejected == 0 {
		t.Errorf("%+v", s)
	}
}
