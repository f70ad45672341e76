package admission

import (
	"context"
	"slices"
	"sync/atomic"
	"time"
)

// downloadStallMax is how long a snapshot download may make no progress before it loses its slot to a waiting download.
// It is long because, on a slow link, progress becomes visible only when a third of the kernel's send queue has been
// sent, which may be a megabyte.
const downloadStallMax = 30 * time.Second

// Download is one of the few slots for snapshot downloads. A stalled download loses its slot to a waiting one, because
// stalled clients could otherwise prevent all backups.
type Download struct {
	gateway *Gateway
	reply   reply
	remote  string
	evict   func()
	// moved is the time of the last progress. It is nil while the server is still copying the database, so that this delay
	// does not count against the client.
	moved atomic.Pointer[time.Time]

	// evicted is true once the download has been told to end. Only the actor uses it. An evicted download keeps its slot
	// until Close, so that there are never more copies of the database than slots.
	evicted bool
}

// Download waits for a free download slot. If the new download later stalls while another one waits, evict is called,
// and must end the call without blocking.
//
// Download fails with the context's cause or with actors.ErrStopped. On success, the caller must call Close.
func (g *Gateway) Download(ctx context.Context, remote string, evict func()) (*Download, error) {
	d := &Download{gateway: g, reply: make(reply, 1), remote: remote, evict: evict}
	g.DownloadsWaiting.Add(1)
	defer g.DownloadsWaiting.Add(-1)
	return d, g.ask(ctx, d, d.reply, downloadCancelled{d})
}

// Progress records that the client has read more data, or that the snapshot has become ready to be read.
func (d *Download) Progress() { d.moved.Store(new(d.gateway.clock.Now())) }

// Close frees the slot.
func (d *Download) Close() { d.gateway.send(downloadClosed{d}) }

func (d *Download) apply(c *core, _ time.Time) { c.nextDownloads = append(c.nextDownloads, d) }

// startDownloads gives the free slots to waiting downloads. For each download that still waits, it evicts the running
// download that has stalled longest, provided that one has stalled for downloadStallMax.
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

// downloadCancelled is the message that removes a download which is still waiting for a slot.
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
