//go:build long

package operatorerrors

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"troupe/integration/internal/exception"
	"troupe/integration/internal/history"
)

const (
	// waitTimeout bounds every wait for something that must happen.
	waitTimeout = 40 * time.Second
	// electionTime is enough for members that can elect a leader to do so, and writingTime for a few writes each.
	electionTime = 2500 * time.Millisecond
	writingTime  = 700 * time.Millisecond
)

// round is one cluster, its clients and its operator.
type round struct {
	plan
	programs
	t       *testing.T
	dir     string
	router  router
	members []*member
	spare   *member
	// notes are printed together at the end, because rounds run in parallel.
	notes []string

	exceptionsUsed      *exception.Tally
	calls               *history.Recorder
	clients             sync.WaitGroup
	writing             atomic.Bool
	puts, writesRunning atomic.Int64

	// Every member without a loss has the writes before agreedAt, and every backup those before savedAt.
	agreedAt, savedAt time.Duration
	// mayHaveGoneBack says that this episode may have made a majority give up the history of the sound members.
	mayHaveGoneBack bool
	// forgetful is the member whose vote may elect one that is behind, in this episode, from forgotAt on.
	forgetful *member
	forgotAt  time.Time
	// forcedOut says that --force-new-cluster may have removed the other members.
	forcedOut bool
}

func newRound(t *testing.T, p plan, tested programs, allowed *exception.Tally) *round {
	r := &round{plan: p, programs: tested, exceptionsUsed: allowed, t: t, dir: t.TempDir(), router: newRouter(t),
		calls: history.NewRecorder(history.Options{Prefix: prefix})}
	for i := range size {
		r.members = append(r.members, r.newMember(i))
	}
	t.Cleanup(r.clients.Wait)
	t.Cleanup(func() { t.Logf("%v\n%s", p, strings.Join(r.notes, "\n")) })
	return r
}

func (r *round) play() {
	r.build()
	if r.recovery != nil {
		r.recovery.play(r, dice{rand.New(rand.NewPCG(r.seed, 1))})
		return
	}
	r.startClients()
	r.makeBackups()
	r.writing.Store(true)
	r.pass(writingTime)
	var result history.Result
	for _, e := range r.episodes {
		r.playEpisode(e)
		result = r.calls.CheckForks()
		if err := result.Err(); err != nil {
			r.t.Fatalf("seed %d: %v", r.seed, err)
		}
	}
	r.note("%v", result)
	for e, n := range result.ExceptionsUsed.Uses() {
		r.exceptionsUsed.Add(e, n)
	}
}

func (r *round) playEpisode(e episode) {
	r.agree()
	for _, m := range e.leaving {
		r.leave(r.members[m.member], m.absence)
		r.follow(m, writingTime)
	}
	for _, s := range e.operatorErrors {
		r.note("%s%s", s.name, s.details())
		s.apply(r, s)
	}
	if first := r.members[0]; r.origin.hasLoneInitialMember() && first.volume.loss == wiped {
		first.volume.alone = true
	}
	r.demandService()
	r.allowLoss(e)
	r.adoptRestore()
	for _, m := range e.returns {
		r.writing.Store(m.writes)
		r.bringBack(r.members[m.member])
		r.follow(m, electionTime)
	}
	r.settle()
}

func (r *round) leave(m *member, a absence) {
	r.note("%s %s", m.name, a)
	m.cut = true // so that the allowances below begin before it is gone
	for _, other := range r.others(m) {
		if other.Running() {
			r.allowApart(other)
		}
	}
	m.cut = a == cutOff
	r.noticeExit(m)
	switch {
	case a == cutOff:
		r.router.cut(r.t, m.address)
	case a == killed:
		r.stop(m, syscall.SIGKILL)
	case a == stopped:
		r.stop(m, syscall.SIGTERM)
	default:
		m.frozen = true
		m.Signal(syscall.SIGSTOP)
	}
}

func (r *round) bringBack(m *member) {
	m.restarts = 0
	if m.cut {
		r.note("%s is connected again", m.name)
		r.router.heal(r.t, m.address)
	}
	if m.frozen {
		r.note("%s continues", m.name)
		m.Thaw()
	}
	m.cut = false
	m.frozen = false
	m.backAt = time.Now()
	r.noticeExit(m)
	if m.Running() {
		return
	}
	if m.force || m.volume.alone {
		r.demandService() // allowApart takes a sound majority that runs to have a leader
	}
	r.launch(m)
}

// follow does what comes between a move and the next.
func (r *round) follow(m move, pause time.Duration) {
	r.writing.Store(m.writes)
	if m.pauses {
		r.pass(pause)
	}
	r.burst(m.burst)
	if m.compacts {
		r.compact()
	}
}

// settle lets the members find each other, and then notes which of them hold the cluster's history from now on.
func (r *round) settle() {
	r.demandService()
	r.awaitReads(r.members, electionTime)
	r.writing.Store(true)
	r.pass(electionTime)
	r.await("each sole voter has met its rivals", func() error {
		if slices.ContainsFunc(r.members, func(m *member) bool { return !m.otherClusterSince.IsZero() }) {
			return errors.New("one still has time")
		}
		return nil
	})
	r.demandService()
	r.pass(writingTime)
	serving := r.filter(func(m *member) bool { return m.Running() && m.client.serves() && m.endApart == nil })
	r.note("%d members serve", len(serving))
	for _, m := range r.members {
		m.volume.source = ""
		switch {
		case slices.Contains(serving, m) && len(serving) >= majority:
			m.volume.loss = nothingLost
		case m.volume.loss == wiped && !m.hasDatabase():
		case m.volume.loss != nothingLost || r.mayHaveGoneBack:
			m.volume.loss = putBack
			m.volume.completeUntil = 0
		}
	}
	r.mayHaveGoneBack = false
	r.forgetful = nil
}

// adoptRestore takes the members for sound if all were restored alike, which is no slip.
func (r *round) adoptRestore() {
	source := r.members[0].volume.source
	if source == "" || slices.ContainsFunc(r.members, func(m *member) bool { return m.volume.source != source }) {
		return
	}
	for _, m := range r.members {
		m.volume.loss = nothingLost
	}
	r.mayHaveGoneBack = false
}

// mustServe returns the sound members if they are a majority.
func (r *round) mustServe() []*member {
	sound := r.filter((*member).sound)
	if len(sound) < majority || r.forcedOut {
		return nil
	}
	return sound
}

// demandService requires a read from each sound member that can be reached, if those are a majority.
func (r *round) demandService() {
	began := time.Now()
	r.await("a sound majority serves", func() error {
		r.supervise()
		present := slices.DeleteFunc(r.mustServe(), func(m *member) bool { return !m.reachable() })
		for _, m := range present {
			if len(present) >= majority && !m.client.readSince(began) {
				return fmt.Errorf("%s answers no read", m.name)
			}
		}
		return nil
	})
}

// agree stops the writes, and gives the members without a loss time to get them all.
func (r *round) agree() {
	r.writing.Store(false)
	r.await("the writes end", func() error {
		if r.writesRunning.Load() > 0 {
			return errors.New("one still runs")
		}
		return nil
	})
	now := r.calls.Elapsed()
	r.demandService()
	if r.awaitReads(r.filter(func(m *member) bool { return m.volume.loss == nothingLost }), callTimeout) {
		r.agreedAt = now
	}
}

// awaitReads reports whether each of the members answers a new read within the limit. It gives up once only members
// that have exited are missing.
func (r *round) awaitReads(members []*member, limit time.Duration) bool {
	began := time.Now()
	missing := slices.Clone(members)
	for time.Since(began) < limit && slices.ContainsFunc(missing, (*member).reachable) {
		r.pass(retryPause)
		missing = slices.DeleteFunc(missing, func(m *member) bool { return m.client.readSince(began) })
	}
	r.supervise()
	return len(missing) == 0
}

// pass lets time go by under the supervisor.
func (r *round) pass(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(retryPause) {
		r.supervise()
	}
}

func (r *round) await(what string, check func() error) {
	deadline := time.Now().Add(waitTimeout)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			r.fail("%s: not within %v: %v", what, waitTimeout, err)
		}
		r.pass(retryPause)
	}
}

// insist repeats a call of the operator until it succeeds.
func (r *round) insist(what string, call func(context.Context) error) {
	r.await(what, func() error {
		ctx, cancel := context.WithTimeout(r.t.Context(), 5*callTimeout)
		defer cancel()
		return call(ctx)
	})
}

func (r *round) filter(keep func(*member) bool) []*member {
	return slices.DeleteFunc(slices.Clone(r.members), func(m *member) bool { return !keep(m) })
}

func (r *round) others(m *member) []*member {
	return r.filter(func(other *member) bool { return other != m })
}

func (r *round) note(format string, args ...any) {
	r.notes = append(r.notes, fmt.Sprintf("%.3f s: %s", r.calls.Elapsed().Seconds(), fmt.Sprintf(format, args...)))
}

// fail ends the round, and adds what the checker has found so far.
func (r *round) fail(format string, args ...any) {
	r.t.Helper()
	r.t.Fatalf("seed %d: %v", r.seed, errors.Join(fmt.Errorf(format, args...), r.calls.CheckForks().Err()))
}
