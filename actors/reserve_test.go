package actors_test

import (
	"errors"
	"slices"
	"testing"

	"troupe/actors"
)

func reservedSpec(name string, s *script) actors.Spec[*note] {
	return actors.Spec[*note]{Name: name, Policy: actors.Reject[*note](bound(4)), Pinned: true,
		Behavior: func() actors.Behavior[*note] { return s }}
}

func TestReserve_MessagesWaitForTheStartInOrder(t *testing.T) {
	var got []int
	ref, start, err := actors.NewSystem(actors.Config{}).Reserve(reservedSpec("a", &script{
		handle: func(_ actors.Self[*note], batch []*note) { got = append(got, batch[0].id) }}))
	if err != nil {
		t.Fatal(err)
	}
	for id := range 4 {
		tell(t, ref, actors.Normal, &note{id: id}, nil)
	}
	tell(t, ref, actors.Normal, &note{}, actors.ErrFull)
	if err := errors.Join(start(), ref.Stop(soon(t))); err != nil || !slices.Equal(got, []int{0, 1, 2, 3}) {
		t.Errorf("handled %v: %v", got, err)
	}
}

func TestReserve_AStopBeforeTheStartAbortsTheMessages(t *testing.T) {
	ref, start, err := actors.NewSystem(actors.Config{}).Reserve(reservedSpec("a", nil))
	if err != nil {
		t.Fatal(err)
	}
	request := asked(0, 1)
	tell(t, ref, actors.Normal, request, nil)
	if err := ref.Stop(soon(t)); err != nil {
		t.Fatal(err)
	}
	if aborted, started := request.failed(), start(); !errors.Is(aborted, actors.ErrStopped) ||
		!errors.Is(started, actors.ErrStopped) {
		t.Errorf("the request: %v; the start: %v", aborted, started)
	}
}

func TestWire_StartsInOrderUntilSomethingFails(t *testing.T) {
	broken := errors.New("broken")
	for failing, want := range map[string][]string{
		"": {"connected", "a", "b", "c"}, "b": {"connected", "a", "b"}, "connected": {"connected"},
	} {
		sys := actors.NewSystem(actors.Config{})
		var happened []string
		happen := func(name string) error {
			if happened = append(happened, name); name == failing {
				return broken
			}
			return nil
		}
		var refs []actors.Ref[*note]
		err := sys.Wire(func() error {
			for _, name := range []string{"a", "b", "c"} {
				refs = append(refs, mustSpawn(t, sys, reservedSpec(name, &script{
					start: func(actors.Self[*note]) error { return happen(name) }})))
			}
			return happen("connected")
		})
		if errors.Is(err, broken) != (failing != "") || !slices.Equal(happened, want) {
			t.Errorf("with %q failing: %v, %v", failing, happened, err)
		}
		if late := refs[2].Tell(actors.Normal, &note{}); errors.Is(late, actors.ErrStopped) != (failing != "") {
			t.Errorf("with %q failing, a message to the last actor: %v", failing, late)
		}
		for _, ref := range append(refs, mustSpawn(t, sys, reservedSpec("later", &script{}))) {
			if err := ref.Stop(soon(t)); err != nil {
				t.Error(err)
			}
		}
	}
}
