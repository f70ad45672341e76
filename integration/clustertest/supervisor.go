package clustertest

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"troupe/integration/harness"
)

// ErrUnexpectedExit means that a member has exited although it is not in Supervisor.Faulty.
var ErrUnexpectedExit = errors.New("a member without a fault has exited")

// Process is a Member, or another type around a harness.Server.
type Process interface {
	comparable
	fmt.Stringer
	Running() bool
	Log() *harness.Log
}

// Supervisor restarts members that exit, as systemd would. It acts only within Await, so the test may stop and start
// members, and change the fields, between two calls.
type Supervisor[P Process] struct {
	// Members are all that must run. Only the Faulty among them may exit.
	Members, Faulty []P
	// Launch starts a member without waiting for it.
	Launch func(P)
	// StaysDown, if set, reports whether a member that is not running is to be left so.
	StaysDown func(P) bool
	// RestartPause is the least time between an exit and the restart.
	RestartPause time.Duration
	// PollPause is the time between two checks, and Timeout bounds each Await. Both have defaults.
	PollPause, Timeout time.Duration
	// Restarts counts them. At RestartsMax the supervisor gives up, unless that is 0.
	Restarts, RestartsMax int

	// exited is when each process was first found ended. A process is known by its log.
	exited map[*harness.Log]time.Time
}

// Await supervises the members until check returns nil. It fails at once if a member exits that may not, or exits too
// often. After the timeout it returns the last error of check.
func (s *Supervisor[P]) Await(check func() error) error {
	timeout := cmp.Or(s.Timeout, Timeout)
	deadline := time.Now().Add(timeout)
	for {
		for _, m := range s.Members {
			if err := s.supervise(m); err != nil {
				return fmt.Errorf("%s: %w:\n%s", m, err, m.Log().Ending())
			}
		}
		err := check()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("not within %v: %w", timeout, err)
		}
		time.Sleep(cmp.Or(s.PollPause, retryPause))
	}
}

func (s *Supervisor[P]) supervise(m P) error {
	switch {
	case m.Running(), s.StaysDown != nil && s.StaysDown(m):
	case !slices.Contains(s.Faulty, m):
		return ErrUnexpectedExit
	case s.RestartsMax > 0 && s.Restarts >= s.RestartsMax:
		return fmt.Errorf("it has exited again after %d restarts", s.Restarts)
	case s.downFor(m) >= s.RestartPause:
		delete(s.exited, m.Log())
		s.Restarts++
		s.Launch(m)
	}
	return nil
}

// downFor returns the time since the supervisor first found the member's process ended.
func (s *Supervisor[P]) downFor(m P) time.Duration {
	if s.exited == nil {
		s.exited = map[*harness.Log]time.Time{}
	}
	if s.exited[m.Log()].IsZero() {
		s.exited[m.Log()] = time.Now()
	}
	return time.Since(s.exited[m.Log()])
}
