package cluster

import (
	"context"
	"slices"
	"time"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/times"
)

// Times asks the members at --endpoints at what times the revisions were written. A page is still useful without those
// times, so Times does not wait for an endpoint that is known to be down. It reconnects to such an endpoint in the
// background, for later pages. If the endpoints have never been asked for their state, Times first waits up to
// responseTimeout for that.
func (c *Cluster) Times(ctx context.Context) times.Table {
	if c.given.Load().ended.IsZero() {
		select {
		case <-c.reconnect():
		case <-time.After(responseTimeout):
		}
	}
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	endpoints := c.given.Load().members
	responses := make([]times.Response, len(endpoints))
	cli.Each(endpoints, func(i int, endpoint Member) {
		if endpoint.Status != nil {
			responses[i] = times.Ask(ctx, endpoint.connection.Client)
		}
	})
	if slices.ContainsFunc(responses, times.Response.Failed) {
		c.reconnect()
	}
	return times.Merge(responses, time.Now())
}

// reconnect runs givenEndpoints in the background, and returns a channel that is closed when that has finished.
// Overlapping calls share one survey of the endpoints.
func (c *Cluster) reconnect() <-chan struct{} { return inBackground(c.givenEndpoints) }

func inBackground(survey func() []Member) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		survey()
	}()
	return done
}
