package member

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// stayingClients never leave.
type stayingClients struct{}

func (stayingClients) GoAway(ctx context.Context)      { <-ctx.Done() }
func (stayingClients) LongestRoundTrip() time.Duration { return 0 }
func (stayingClients) Stop(context.Context) error      { return nil }

type clientsAt struct {
	stayingClients
	roundTrip time.Duration
}

func (c clientsAt) LongestRoundTrip() time.Duration { return c.roundTrip }

func TestGoAway_TheOnlyVoterWaitsAsLongAsItsLinksNeed(t *testing.T) {
	for name, c := range map[string]struct {
		clients Clients
		sole    bool
		want    time.Duration
	}{
		"unknown distance":    {stayingClients{}, true, 200 * time.Millisecond},
		"near":                {clientsAt{roundTrip: time.Millisecond}, true, 202 * time.Millisecond},
		"far":                 {clientsAt{roundTrip: 600 * time.Millisecond}, true, 1400 * time.Millisecond},
		"beyond the limit":    {clientsAt{roundTrip: time.Minute}, true, goAwayMax},
		"beside other voters": {clientsAt{roundTrip: time.Millisecond}, false, goAwayMax},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithTimeout(t.Context(), goAwayMax)
			defer stop()
			begin := time.Now()
			execute(ctx, &Config{}, nil, c.clients, run{task: goAway, brief: c.sole})
			if took := time.Since(begin); took != c.want {
				t.Errorf("%s: waited %v, want %v", name, took, c.want)
			}
		})
	}
}
