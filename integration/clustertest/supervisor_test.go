//go:build slow

package clustertest

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"troupe/integration/harness"
)

// fakeProcess runs once it has no more starts to fail.
type fakeProcess struct {
	failures int
	log      harness.Log
}

func (p *fakeProcess) String() string    { return "m1" }
func (p *fakeProcess) Running() bool     { return p.failures == 0 }
func (p *fakeProcess) Log() *harness.Log { return &p.log }

func TestSupervisor_RestartsOnlyWhatMayExit(t *testing.T) {
	for _, c := range []struct {
		name               string
		failures, restarts int
		sound, staysDown   bool
		want               string
	}{
		{name: "comes back", failures: 3, restarts: 3},
		{name: "never comes back", failures: 4, restarts: 3, want: "after 3 restarts"},
		{name: "has no fault", failures: 1, sound: true, want: ErrUnexpectedExit.Error()},
		{name: "stays down", failures: 1, staysDown: true, want: "not within 1m0s: down"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &fakeProcess{failures: c.failures}
				s := Supervisor[*fakeProcess]{
					Members: []*fakeProcess{p}, RestartPause: time.Second, RestartsMax: 3,
					Launch:    func(p *fakeProcess) { p.failures-- },
					StaysDown: func(*fakeProcess) bool { return c.staysDown },
				}
				if !c.sound {
					s.Faulty = s.Members
				}
				began := time.Now()
				err := s.Await(func() error {
					if !p.Running() {
						return errors.New("down")
					}
					return nil
				})
				if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
					t.Errorf("got %v, want %q", err, c.want)
				}
				if took := time.Since(began); s.Restarts != c.restarts || took < time.Duration(c.restarts)*time.Second {
					t.Errorf("%d restarts in %v, want %d with a second before each", s.Restarts, took, c.restarts)
				}
			})
		})
	}
}
