package admission

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"troupe/storeactor"
)

// downloadStallMax is how long a download may make no progress before it loses its slot to a new one.
const downloadStallMax = 10 * time.Second

// Download is the slot of one snapshot download. There are few, so stalled clients could otherwise prevent all backups.
type Download struct {
	gateway *Gateway
	reply   reply
	remote  string
	evict   func()
	// moved is nil while the server copies the database, which is not the client's fault.
	moved atomic.Pointer[time.Time]

	// Only the actor uses these. The successor gets the slot at Close, so there are never more copies than slots.
	evicted   bool
	successor *Download
}

// Download takes a free slot, or that of the download that has stalled longest. evict must end the call without
// waiting. It fails with storeactor.ErrSnapshotsOpen or the context's cause; otherwise the caller calls Close.
func (g *Gateway) Download(ctx context.Context, remote string, evict func()) (*Download, error) {
	d := &Download{gateway: g, reply: make(reply, 1), remote: remote, evict: evict}
	return d, g.ask(ctx, d, d.reply, downloadCancelled{d})
}

// Progress records that the client has read something, or can begin to.
func (d *Download) Progress() { d.moved.Store(new(d.gateway.clock.Now())) }

// Close frees the slot.
func (d *Download) Close() { d.gateway.send(downloadClosed{d}) }

func (d *Download) apply(c *core, now time.Time) {
	if int64(len(c.downloads)) < c.snapshots.Max {
		c.downloads = append(c.downloads, d)
		c.snapshots.open.Add(1)
		c.answer(d.reply, nil)
		return
	}
	var worst eviction
	for _, other := range c.downloads {
		if moved := other.moved.Load(); moved != nil && !other.evicted && now.Sub(*moved) > worst.stalled {
			worst = eviction{download: other, stalled: now.Sub(*moved)}
		}
	}
	if worst.stalled < downloadStallMax {
		c.answer(d.reply, storeactor.ErrSnapshotsOpen)
		return
	}
	worst.download.evicted, worst.download.successor = true, d
	c.out.evictions = append(c.out.evictions, worst)
}

// downloadCancelled withdraws a download that still waits for its slot.
type downloadCancelled struct{ download *Download }

func (m downloadCancelled) apply(c *core, _ time.Time) {
	for _, d := range c.downloads {
		if d.successor == m.download {
			d.successor = nil
			c.answer(m.download.reply, context.Canceled)
		}
	}
}

type downloadClosed struct{ download *Download }

func (m downloadClosed) apply(c *core, now time.Time) {
	c.downloads = slices.DeleteFunc(c.downloads, func(d *Download) bool { return d == m.download })
	c.snapshots.Leave()
	if next := m.download.successor; next != nil {
		next.apply(c, now)
	}
}
