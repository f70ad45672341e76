package admission

import (
	"context"
	"slices"
	"sync/atomic"
	"time"
)

// downloadStallMax is how long a download may make no progress before it loses its slot to one that waits.
// On a slow link, progress shows only when a third of the send queue has left, which may be a megabyte.
const downloadStallMax = 30 * time.Second

// Download is the slot of one snapshot download. There are few, so stalled clients could otherwise prevent all backups.
type Download struct {
	gateway *Gateway
	reply   reply
	remote  string
	evict   func()
	// moved is nil while the server copies the database, which is not the client's fault.
	moved atomic.Pointer[time.Time]

	// Only the actor uses this. The slot is taken until Close, so there are never more copies than slots.
	evicted bool
}

// Download waits for a slot, which a download that has stalled must give up. evict must end the call without waiting.
// It fails with the context's cause or actors.ErrStopped; otherwise the caller calls Close.
func (g *Gateway) Download(ctx context.Context, remote string, evict func()) (*Download, error) {
	d := &Download{gateway: g, reply: make(reply, 1), remote: remote, evict: evict}
	g.DownloadsWaiting.Add(1)
	defer g.DownloadsWaiting.Add(-1)
	return d, g.ask(ctx, d, d.reply, downloadCancelled{d})
}

// Progress records that the client has read something, or can begin to.
func (d *Download) Progress() { d.moved.Store(new(d.gateway.clock.Now())) }

// Close frees the slot.
func (d *Download) Close() { d.gateway.send(downloadClosed{d}) }

func (d *Download) apply(c *core, _ time.Time) { c.nextDownloads = append(c.nextDownloads, d) }

// startDownloads hands out the free slots. For each download that waits, it ends the one that has stalled longest.
func (c *core) startDownloads(now time.Time) {
	for len(c.nextDownloads) > 0 && int64(len(c.downloads)) < c.limits.Downloads {
		d := c.nextDownloads[0]
		c.downloads, c.nextDownloads = append(c.downloads, d), slices.Delete(c.nextDownloads, 0, 1)
		c.limits.Snapshots.open.Add(1)
		c.addResponse(d.reply, nil)
	}
	for range c.nextDownloads {
		worst, ending := eviction{}, 0
		for _, d := range c.downloads {
			if moved := d.moved.Load(); d.evicted {
				ending++
			} else if moved != nil && now.Sub(*moved) > worst.stalled {
				worst = eviction{download: d, stalled: now.Sub(*moved)}
			}
		}
		if worst.stalled < downloadStallMax || ending >= len(c.nextDownloads) {
			return
		}
		worst.download.evicted = true
		c.out.evictions = append(c.out.evictions, worst)
	}
}

// downloadCancelled withdraws a download that still waits for its slot.
type downloadCancelled struct{ download *Download }

func (m downloadCancelled) apply(c *core, _ time.Time) {
	if i := slices.Index(c.nextDownloads, m.download); i >= 0 {
		c.nextDownloads = slices.Delete(c.nextDownloads, i, i+1)
		c.addResponse(m.download.reply, context.Canceled)
	}
}

type downloadClosed struct{ download *Download }

func (m downloadClosed) apply(c *core, _ time.Time) {
	c.downloads = slices.DeleteFunc(c.downloads, func(d *Download) bool { return d == m.download })
	c.limits.Snapshots.open.Add(-1)
}
