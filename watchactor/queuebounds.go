package watchactor

import (
	"cmp"

	"troupe/actors"
)

// LimitQueues replaces Config.QueueBytes. Queues that hold more drain by themselves. It never waits.
func (c *Client) LimitQueues(bytes int64) { c.queueBytes.Store(max(bytes, 0)) }

// queuePart returns a part of QueueBytes, if that is set.
func (c *Client) queuePart(divisor, otherwise int64) int64 {
	return cmp.Or(c.queueBytes.Load()/divisor, otherwise)
}

func (c *Client) hubBound() actors.Bound {
	b := c.cfg.bounds.hub
	b.Bytes = c.queuePart(1, b.Bytes)
	return b
}

func (c *Client) groupBound() actors.Bound {
	b := c.cfg.bounds.group
	b.Bytes = c.queuePart(2, b.Bytes)
	return b
}

func (c *Client) cacheBytes() int { return int(c.queuePart(4, int64(c.cfg.bounds.cacheBytes))) }

// extraBytesMax lets the cache hold four of the largest pieces.
func (c *Client) extraBytesMax() int {
	most := int64(c.cfg.bounds.extraBytes)
	return int(min(c.queuePart(16, most), most))
}
