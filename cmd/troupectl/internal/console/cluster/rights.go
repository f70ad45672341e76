package cluster

import (
	"context"
	"time"

	"troupe/cmd/troupectl/internal/access"
)

// rightsAge is how long the user's rights are reused. etcd passes each read of a user or a role through its log.
const rightsAge = 10 * time.Second

type rights struct {
	access.Own
	read time.Time
}

// Rights returns what the user may do. While they cannot be read, the last ones hold.
func (c *Cluster) Rights(ctx context.Context) access.Own {
	if c.env.UserName() == "" { // no answer would limit what a page offers
		return c.KnownRights()
	}
	return c.LearnRights(ctx)
}

// LearnRights is Rights, but also asks for a user without a name, who may do everything if authentication is off.
func (c *Cluster) LearnRights(ctx context.Context) access.Own {
	last := c.rights.Load()
	client := c.preferred.Load()
	if time.Since(last.read) < rightsAge || client == nil {
		return last.Own
	}
	ctx, cancel := c.env.Timeout(ctx)
	defer cancel()
	own, err := access.FindOwn(ctx, client, c.env.UserName())
	if err != nil {
		own = last.Own
	}
	c.rights.Store(&rights{own, time.Now()})
	return own
}

// KnownRights returns the last result of Rights, without waiting.
func (c *Cluster) KnownRights() access.Own { return c.rights.Load().Own }
