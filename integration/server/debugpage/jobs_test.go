//go:build compat

package debugpage

import (
	"context"
	"testing"
	"time"

	"troupe/actors"
)

// hanger is an actor whose job does not end before the actor does.
type hanger struct{}

func (hanger) Stop()                          {}
func (hanger) Handle(actors.Self[int], []int) {}

func (hanger) Start(self actors.Self[int]) error {
	self.Go(actors.Job[int]{Name: "upload", StuckAfter: time.Millisecond, Run: func(ctx context.Context) int {
		<-ctx.Done()
		return 0
	}})
	return nil
}

func TestPage_AStuckJobIsNamedAndItsActorIsNotStuck(t *testing.T) {
	t.Parallel()
	b, m := findBrowser(t), startMember(t)
	ref, err := m.sys.Spawn(actors.Spec[int]{Name: "test/hung",
		Policy:   actors.Reject[int](actors.Bound{Messages: 32, Bytes: 1 << 20}),
		Behavior: func() actors.Behavior[int] { return hanger{} }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ref.Stop(context.Background()) })
	awaitMatch(t, func() string { return b.dom(t, m.url+"/debug/actors") }, `id="health"[^>]*"strip">healthy`,
		`<h3>test/hung has a stuck job</h3><p>The job "upload" has run for [\d.]+\S+, with no progress for [\d.]+\S+\.`,
		`data-kind="test/hung"><summary class="row job stuck">`,
		`<tr class="job stuck"><td>test/hung</td><td class="left">upload</td><td>[\d.]+\S+</td>`)
}
