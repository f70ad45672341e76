package watchactor

import (
	"cmp"

	"troupe/actors"
)

// LimitQueues replaces Config.QueueBytes at run time. A queue that holds more than its new bound drops nothing at once,
// and shrinks as it is processed. LimitQueues never blocks.
func (c *Client) LimitQueues(bytes int64) { c.queueBytes.Store(max(bytes, 0)) }

// queuePart returns the current QueueBytes divided by divisor. If QueueBytes is not set, it returns the argument
// otherwise.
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

// extraBytesMax returns the most bytes by which a frame may grow for a fast client. The limit lets the history cache
// hold four of the largest chunks.
func (c *Client) extraBytesMax() int {
	most := int64(c.cfg.bounds.extraBytes)
	return int(min(c.queuePart(16, most), most))
}
