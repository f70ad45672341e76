package actors_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"troupe/actors"
	"troupe/actors/actorstest"
)

// The protocol: everything that the actor can be told. It uploads lines in batches, one upload at a time.
type (
	message  interface{ isMessage() }
	line     string              // from clients
	flushDue struct{}            // its own timer
	uploaded struct{ err error } // the end of its job
)

// Only these types are messages, so the compiler refuses any other.
func (line) isMessage()     {}
func (flushDue) isMessage() {}
func (uploaded) isMessage() {}

// The effects: everything that the core can ask for.
type (
	effect interface{ isEffect() }
	arm    struct{ After time.Duration }
	upload struct{ Lines []line }
)

func (arm) isEffect()    {}
func (upload) isEffect() {}

// core makes the decisions. It has no clock, I/O or goroutine, so a transcript can drive it.
type core struct {
	waiting, uploading []line
}

func (c *core) step(m message) []effect {
	switch m := m.(type) {
	case line:
		c.waiting = append(c.waiting, m)
		if len(c.waiting) > 1 || c.uploading != nil {
			return nil
		}
	case flushDue:
		c.uploading = c.waiting
		c.waiting = nil
		return []effect{upload{c.uploading}}
	case uploaded:
		if m.err != nil {
			c.waiting = append(c.uploading, c.waiting...)
		}
		c.uploading = nil
		if len(c.waiting) == 0 {
			return nil
		}
	}
	return []effect{arm{time.Second}}
}

// shell is the actor: it gives messages to the core and executes the effects.
type shell struct {
	core  core
	store func(context.Context, []line) error
}

func (*shell) Start(actors.Self[message]) error { return nil }
func (*shell) Stop()                            {}

func (s *shell) Handle(self actors.Self[message], batch []message) {
	for _, m := range batch {
		for _, e := range s.core.step(m) {
			switch e := e.(type) {
			case arm:
				self.Arm("flush", e.After, flushDue{})
			case upload:
				self.Go(actors.Job[message]{Name: "upload", Run: func(ctx context.Context) message {
					return uploaded{s.store(ctx, e.Lines)}
				}})
			}
		}
	}
}

// An actor with a bounded mailbox, a timer and a job. It runs on a seeded dispatcher and a manual clock, as in troupe's
// simulators; without those two fields it runs on goroutines, in real time. testdata/example.txt is a transcript of the
// same core.
func Example() {
	steps := actorstest.NewStepper(1)
	clock := actorstest.NewManualClock()
	sys := actors.NewSystem(actors.Config{Dispatcher: steps, Clock: clock})
	store := func(_ context.Context, lines []line) error {
		fmt.Println("uploading", lines)
		clock.Advance(time.Minute) // the store hangs
		actor := sys.Snapshot()[0]
		fmt.Printf("%s is %v: %s for %v\n", actor.Name, actor.Condition(clock.Now()), actor.Jobs[0].Name,
			clock.Now().Sub(actor.Jobs[0].Since))
		return nil
	}
	ref, err := sys.Spawn(actors.Spec[message]{
		Name:     "uploader",
		Policy:   actors.Reject[message](actors.Bound{Messages: 2, Bytes: 1 << 10}),
		Behavior: func() actors.Behavior[message] { return &shell{store: store} },
	})
	if err != nil {
		panic(err)
	}

	for _, l := range []line{"a", "b", "c"} { // the actor has not run yet, so the third finds the mailbox full
		fmt.Println("tell", l, "is refused:", errors.Is(ref.Tell(actors.Normal, l), actors.ErrFull))
	}
	steps.Run(100)
	clock.Advance(time.Second)
	steps.Run(100)
	// Output:
	// tell a is refused: false
	// tell b is refused: false
	// tell c is refused: true
	// uploading [a b]
	// uploader is stuck: upload for 1m0s
}

// Each command of the transcript is a message, and its expected output the effects. -rewrite records them anew.
func TestExample_Transcript(t *testing.T) {
	var c core
	datadriven.RunTest(t, "testdata/example.txt", func(_ *testing.T, d *datadriven.TestData) string {
		messages := map[string]message{"line": line(d.Input), "flush-due": flushDue{}, "uploaded": uploaded{},
			"failed": uploaded{errors.New("the store is down")}}
		var out strings.Builder
		for _, e := range c.step(messages[d.Cmd]) {
			fmt.Fprintf(&out, "%s %+v\n", strings.TrimPrefix(fmt.Sprintf("%T", e), "actors_test."), e)
		}
		return out.String()
	})
}
