package cluster

import (
	"context"
	"time"

	"troupe/cmd/troupectl/internal/access"
)

// rightsAge is how long the user's permissions are cached. Reading them is expensive, because etcd passes each read of
// a user or a role through its raft log.
const rightsAge = 10 * time.Second

type rights struct {
	access.Own
	read time.Time
}

// Rights returns the user's permissions, which are cached for rightsAge. While they cannot be read, Rights returns the
// last known permissions.
func (c *Cluster) Rights(ctx context.Context) access.Own {
	if c.env.UserName() == "" { // without a user name, no response could limit what a page offers
		return c.KnownRights()
	}
	return c.LearnRights(ctx)
}

// LearnRights is like Rights, but also asks the cluster if the credentials have no user name. Such a user is known to
// have all permissions if authentication is off.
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

// KnownRights returns the cached permissions of the user, without waiting for the cluster.
func (c *Cluster) KnownRights() access.Own { return c.rights.Load().Own }
