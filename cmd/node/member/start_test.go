package member

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"troupe/gateway/serving"
)

func TestStart_ServesLocalCallsOnlyAfterFailingToFindAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMember(t)
		call := func(local bool, timeout time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			return m.s.AwaitReady(ctx, func() bool { return local })
		}
		m.set(func(f *facts) { f.hasData = true })
		wantError(t, "catching up with a leader", call(true, time.Minute), context.DeadlineExceeded)
		m.set(func(f *facts) { f.leader = 0 })
		wantError(t, "looking for a leader", call(true, 2*time.Second), context.DeadlineExceeded)
		m.set(func(f *facts) { f.syncingVote = true })
		wantError(t, "in a slow election", call(true, 5*time.Second), context.DeadlineExceeded)
		m.set(func(f *facts) { f.hasData = false })
		m.set(func(f *facts) { f.syncingVote = false })
		wantError(t, "replaying the WAL", call(true, time.Minute), context.DeadlineExceeded)

		time.AfterFunc(time.Second, func() { m.set(func(f *facts) { f.hasData = true }) })
		wantError(t, "a write that has been waiting", call(false, time.Minute), serving.ErrTryElsewhere)
		wantError(t, "local call", call(true, time.Millisecond), nil)
		wantError(t, "write, before the pause is over", call(false, 400*time.Millisecond), context.DeadlineExceeded)
		wantError(t, "linearizable read", m.s.Linearize(t.Context(), func() {}), serving.ErrTryElsewhere)
		m.after(time.Second, false)

		m.set(func(f *facts) { f.leader = 2 })
		time.AfterFunc(100*time.Millisecond, func() { close(m.prepared) })
		wantError(t, "write while the quorum returns", call(false, time.Minute), nil)
		m.after(time.Second, true)
	})
}
