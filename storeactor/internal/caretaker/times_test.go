package caretaker

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
	"troupe/storeactor/internal/mvcc"
)

// timesWorld is a caretaker in a made-up cluster, in which entry n makes revision n.
type timesWorld struct {
	steps     *actorstest.Stepper
	clock     *actorstest.ManualClock
	caretaker *Caretaker
	// committed has the time of each revision, from 1 on.
	committed []time.Time
	applied   int
	respond   func(error)
	reads     int

	follows, applyStalled, cutOff bool
}

func newTimesWorld(t *testing.T, seed uint64) *timesWorld {
	w := &timesWorld{steps: actorstest.NewStepper(seed), clock: actorstest.NewManualClock()}
	cfg := CareConfig{QuotaBytes: -1, ReadIndex: w.readIndex, LeaderTerm: func() proto.Term {
		if w.follows {
			return 0
		}
		return 1
	}}
	store := CaredStore{State: func() *mvcc.State {
		return &mvcc.State{Applied: proto.Index(w.applied), Revision: proto.Revision(w.applied)}
	}}
	var err error
	system := actors.NewSystem(actors.Config{Name: "care", Clock: w.clock, Dispatcher: w.steps})
	w.caretaker, err = Spawn(system, cfg, store)
	if err != nil {
		t.Fatal(err)
	}
	w.settle()
	return w
}

func (w *timesWorld) readIndex(reply actors.Reply[proto.Index]) error {
	w.reads++
	index := proto.Index(len(w.committed))
	w.respond = func(err error) {
		w.respond = nil
		if err != nil {
			reply.Fail(err)
			return
		}
		reply.Send(index)
	}
	return nil
}

func (w *timesWorld) settle() {
	for w.steps.Step() {
	}
}

// run commits four revisions a second.
func (w *timesWorld) run(seconds int) {
	for range 4 * seconds {
		w.committed = append(w.committed, w.clock.Now())
		if !w.applyStalled && !w.cutOff {
			w.applied = len(w.committed)
		}
		if w.respond != nil && !w.cutOff {
			w.respond(nil)
		}
		w.settle()
		w.clock.Advance(time.Second / 4)
		w.settle()
	}
}

func (w *timesWorld) ageMs(revision int64) int64 {
	return w.clock.Now().Sub(w.committed[revision-1]).Milliseconds()
}

func TestTimes_NoNoteIsWrongOnAMemberThatLagsOrIsCutOff(t *testing.T) {
	for seed := range uint64(20) {
		w := newTimesWorld(t, seed)
		random := rand.New(rand.NewPCG(seed, 1))
		for range 50 {
			w.follows = random.IntN(4) == 0
			w.applyStalled = random.IntN(4) == 0
			w.cutOff = random.IntN(4) == 0
			w.run(1 + random.IntN(10))
			if w.respond != nil && random.IntN(2) == 0 {
				w.respond(errors.New("timed out"))
			}
		}
		w.follows, w.applyStalled, w.cutOff = false, false, false
		w.run(3)
		notes := w.caretaker.RevisionTimes()
		if len(notes) == 0 || notes[len(notes)-1].NextMaxAgeMs > 1000 {
			t.Fatalf("seed %d: the notes do not resume after the faults", seed)
		}
		for _, note := range notes {
			if w.ageMs(note.Revision) < note.MinAgeMs || w.ageMs(note.Revision+1) > note.NextMaxAgeMs {
				t.Fatalf("seed %d: %v, but the revision is %d ms old", seed, note, w.ageMs(note.Revision))
			}
		}
	}
}

func TestTimes_LeadersAndFollowersReadOnceASecond(t *testing.T) {
	w := newTimesWorld(t, 1)
	w.run(10)
	w.follows = true
	w.run(10)
	if notes := w.caretaker.RevisionTimes(); w.reads != 20 || len(notes) != 19 {
		t.Errorf("%d reads gave %d notes, want 20 reads, of which one is open", w.reads, len(notes))
	}
}

func atSecond(n int) instant {
	return instant{monotonic: time.Duration(n) * time.Second, wall: time.Duration(n) * time.Second}
}

func TestTimeline_IsBoundedAndCoversADay(t *testing.T) {
	const seconds = 3 * 24 * 3600
	var line timeline
	for n := 1; n <= seconds; n++ {
		line.add(proto.Revision(n), atSecond(n), atSecond(n))
	}
	notes := line.ages(atSecond(seconds))
	if len(notes) != oldTimesMax+recentTimesMax+1 || notes[0].MinAgeMs < (24*time.Hour).Milliseconds() {
		t.Errorf("%d notes, of which the first is %v", len(notes), notes[0])
	}
	for i, note := range notes[1:] {
		gap := notes[i].NextMaxAgeMs - note.MinAgeMs
		if gap > 60_000 || gap > 1000 && note.MinAgeMs < time.Hour.Milliseconds() {
			t.Fatalf("%v follows %v", note, notes[i])
		}
	}
}

func TestTimeline_AnIdleClusterTakesOneNote(t *testing.T) {
	var line timeline
	for n := 1; n <= 100; n++ {
		line.add(7, atSecond(n), atSecond(n))
	}
	notes := line.ages(atSecond(101))
	if len(notes) != 1 || notes[0].MinAgeMs != 100_000 || notes[0].NextMaxAgeMs != 1000 {
		t.Errorf("notes: %v", notes)
	}
}

func TestTimeline_ClockJumpsGiveNoWrongAge(t *testing.T) {
	var line timeline
	line.add(7, atSecond(1), atSecond(1))
	setBack := instant{monotonic: 3 * time.Second, wall: -time.Hour}
	if notes := line.ages(setBack); len(notes) != 1 || notes[0].MinAgeMs != 2000 {
		t.Errorf("after the clock was set back: %v", notes)
	}
	woken := instant{monotonic: 3 * time.Second, wall: time.Hour}
	if notes := line.ages(woken); len(notes) != 0 {
		t.Errorf("right after a suspension: %v", notes)
	}
	line.add(8, atSecond(2), woken)
	line.add(9, woken, woken)
	if notes := line.ages(woken); len(notes) != 1 || notes[0].Revision != 9 {
		t.Errorf("after one read across the suspension and one after it: %v", notes)
	}
}

func TestTimeline_InheritedNotesStayTrueAndBounded(t *testing.T) {
	const start = 2 * 24 * 3600
	var line timeline
	for n := 1; n <= start; n++ { // revision n is written at second n
		line.add(proto.Revision(n), atSecond(n), atSecond(n))
	}
	now := start
	for range 5 {
		// The new member's clock begins now, and the answer takes a second.
		var next timeline
		next.add(proto.Revision(now), atSecond(0), atSecond(0))
		next.inherit(line.ages(line.checked), atSecond(0), atSecond(1))
		for n := 1; n <= 600; n++ {
			next.add(proto.Revision(now+n), atSecond(n), atSecond(n))
		}
		line = next
		now += 600
	}
	notes := line.ages(line.checked)
	if len(notes) != oldTimesMax+recentTimesMax+1 || notes[0].MinAgeMs < (24*time.Hour).Milliseconds() {
		t.Errorf("%d notes, of which the first is %v", len(notes), notes[0])
	}
	for _, note := range notes {
		age := 1000 * (int64(now) - note.Revision)
		if note.MinAgeMs > age || note.MinAgeMs < age-5000 || note.NextMaxAgeMs != age {
			t.Fatalf("%v, but the revision is %d ms old", note, age)
		}
	}
}

func TestTimeline_AReadThatAPeerHasOvertakenKeepsTheOrder(t *testing.T) {
	var line timeline
	line.inherit([]*proto.RevisionNote{{Revision: 5, MinAgeMs: 9000, NextMaxAgeMs: 2000}, {Revision: 9}},
		atSecond(2), atSecond(2))
	line.add(7, atSecond(1), atSecond(3))
	if notes := line.ages(atSecond(3)); len(notes) != 2 || notes[0].MinAgeMs != 10_000 || notes[1].Revision != 7 {
		t.Errorf("notes: %v", notes)
	}
}
