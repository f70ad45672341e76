package raftactor

import (
	"errors"
	"fmt"
	"testing"

	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
	"troupe/raftactor/disktest"
	"troupe/raftactor/internal/fixture"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/walactor"
)

// A mailbox full of clients' requests refuses the next of those, and takes the ends of leases, which are answered with
// the first turn that there is.
func TestClient_AFloodDoesNotKeepLeasesAlive(t *testing.T) {
	rig := &clusterRig{t: t, steps: actorstest.NewStepper(3), clock: actorstest.NewManualClock(),
		configure: func(c *Config) { c.Bootstrap = fixture.Membership(1).Members }}
	s := &rigMember{rig: rig, id: 1, disk: disktest.New(3)}
	s.disk.SetSegmentBytes(8 << 20) // for a reserve that holds the revocations
	rig.members = []*rigMember{s}
	s.start()
	s.put(1)
	rig.until("the member serves", func() bool { return len(rig.acked) == 1 })
	term := s.client.Status().Term
	flooded := false
	for i := range limits.InboxMessagesMax + 1 {
		p, err := s.client.prepare(fixture.PutRequest(fmt.Sprint(i)), nil)
		if err != nil {
			t.Fatal(err)
		}
		p.message.Answer = &fixture.ResponseCount{}
		if flooded = errors.Is(s.client.ref.Tell(actors.Normal, &p.message), actors.ErrFull); flooded {
			break
		}
	}
	if !flooded {
		t.Fatal("the mailbox is never full")
	}
	const leases = 256
	var replies []actors.Reply[*proto.Result]
	for i := range int64(leases) {
		reply := actors.NewReply[*proto.Result]()
		if err := s.client.ProposeInTerm(term, fixture.RevokeRequest(i+1), reply); err != nil {
			t.Fatalf("the end of lease %d: %v", i, err)
		}
		replies = append(replies, reply)
	}
	turns := s.client.ref.Depth(actors.Normal)/limits.TurnMessagesMax + 1
	answered := 0
	for step := 0; answered < leases && step < 100*turns; step++ {
		rig.steps.Step()
		answered = 0
		for _, r := range replies {
			if _, err, ok := r.Poll(); ok {
				answered++
				if err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	if left := s.client.ref.Depth(actors.Normal); answered < leases || left < limits.InboxMessagesMax/2 {
		t.Errorf("%d of %d leases ended, %d requests of clients still waited", answered, leases, left)
	}
}

// However much waits, own proposals have an end too.
func TestClient_OwnProposalsHaveABound(t *testing.T) {
	stepper := actorstest.NewStepper(1)
	system := actors.NewSystem(actors.Config{Log: zerolog.Nop(), Dispatcher: stepper, Clock: actorstest.NewManualClock()})
	m := fixture.Membership(1)
	wal := &testWAL{auto: true, room: -1}
	client, err := Spawn(system, Config{Meta: LogMeta{Member: 1, Cluster: 7}, AppliedAtStart: 1, Membership: m,
		Machine: &testMachine{last: 1}, Logger: zerolog.Nop(),
		Recovered: &Recovered{Meta: LogMeta{Member: 1, Cluster: 7}, Entries: membership.BootstrapEntries(m.Members),
			HardState: fixture.LogState(1, 1, 1)},
		startWAL: func(owner walactor.Owner) (walLink, error) { wal.owner = owner; return wal, nil }})
	if err != nil {
		t.Fatal(err)
	}
	for i := range limits.InboxOwnControlMax + 2 {
		err := client.ProposeInTerm(2, fixture.RevokeRequest(1), actors.Reply[*proto.Result]{})
		if errors.Is(err, ErrTooManyRequests) {
			return
		}
		if err != nil {
			t.Fatalf("%d: %v", i, err)
		}
	}
	t.Error("there is no bound")
}
