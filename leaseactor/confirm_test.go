package leaseactor

import (
	"context"
	"errors"
	"testing"

	"troupe/proto"
)

func TestRenew_IgnoresARoundAnsweredByTheNewLeader(t *testing.T) {
	for name, term := range map[string]proto.Term{"deposed": 0, "deposed and elected again": 3} {
		t.Run(name, func(t *testing.T) {
			m := newModel()
			c, step, _ := steppedClient(t, m, func(cfg *Config) { cfg.ConfirmLeader = m.confirm })
			m.grant(proto.Lease{ID: 1, TTL: 60})
			known, unknown := ask(t, c, 1), ask(t, c, 2)
			step.Run(1000)
			m.status.LeaderTerm = term
			m.confirms[0](nil)
			step.Run(1000)
			wantAnswer(t, known, 0, ErrNotPrimary)
			wantAnswer(t, unknown, 0, ErrNotPrimary)
		})
	}
}

// A follower can acknowledge a grant before the leader has applied it.
func TestClient_NeverDeniesACommittedGrant(t *testing.T) {
	for _, want := range []error{nil, ErrApplyLate} {
		m := newModel()
		c, _, _ := steppedClient(t, m, func(cfg *Config) {
			cfg.ConfirmLeader = func(done func(error)) {
				m.status.Applied = m.status.Commit // apply catches up just as the lookup misses
				done(nil)
			}
			cfg.WaitApplied = func(_ context.Context, index proto.Index) error {
				if want != nil {
					return context.DeadlineExceeded
				}
				m.grant(proto.Lease{ID: proto.LeaseID(index), TTL: 9})
				return nil
			}
		})
		m.status.Commit = 7
		if ttl, err := c.Renew(within(t), 7); !errors.Is(err, want) || err == nil && ttl != 9 {
			t.Errorf("Renew = %d, %v; want error %v", ttl, err, want)
		}
		m.status.Commit = 8
		if _, _, found, err := c.Remaining(within(t), 8); !errors.Is(err, want) || err == nil && !found {
			t.Errorf("Remaining = %t, %v; want error %v", found, err, want)
		}
	}
}

func TestReload_ReadsTheReplacedTable(t *testing.T) {
	m := newModel()
	c, step, _ := steppedClient(t, m, nil)
	m.grant(proto.Lease{ID: 1, TTL: 60})
	step.Run(1000)
	m.table = map[proto.LeaseID]proto.Lease{2: {ID: 2, TTL: 60}, 3: {ID: 3, TTL: 60}}
	c.Reload()
	step.Run(1000)
	if got := c.Inspect().Leases; got != 2 {
		t.Fatalf("%d leases are timed, want 2", got)
	}
}
