package clustersim

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"time"

	"troupe/cmd/internal/backup/archive"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/objectstore/storetest"
)

// requestDelayElections bounds the stall of a request, in election timeouts. The retention is longer: no member can
// prevent a request that arrives after its successors were pruned.
const requestDelayElections = 4

var errStoreAway = errors.New("the object store does not answer")

// bucket is the object store that all members share, with what the checkers know of it.
type bucket struct {
	objects storetest.Memory
	// latency bounds each way of a call.
	latency time.Duration
	// Every call fails until awayUntil, or until the faults end.
	awayUntil time.Duration
	// chains are those that were begun, and writers maps each to the member that created its last segment.
	chains  []string
	writers map[string]string
	// earlier is the log of the cluster before a restore, and earlierChains are the chains that it began.
	earlier       []*entry
	earlierChains []string
}

// bucketClient is one process's way to the bucket. A call takes effect between two delays.
type bucketClient struct{ p *process }

func (c bucketClient) String() string { return "simulated" }

// call runs a request. Among other faults it may stall, be refused, or take effect without an answer.
func (c bucketClient) call(ctx context.Context, request func() error) error {
	w := c.p.w
	if err := context.Cause(ctx); err != nil {
		return err
	}
	fault := -1
	if w.chaotic() {
		fault = w.random.IntN(60)
	}
	w.sleep(w.upTo(w.archive.latency))
	switch {
	case w.faulty && w.now() < w.archive.awayUntil:
		return errStoreAway
	case fault == 0:
		w.note("object store refuses", c.p.member)
		return errStoreAway
	case fault == 1:
		w.note("object store stalls", c.p.member)
		w.sleep(w.upTo(requestDelayElections * w.cfg.Election))
	}
	err := request()
	w.sleep(w.upTo(w.archive.latency))
	if fault == 2 {
		w.note("object store loses its answer", c.p.member)
		return errStoreAway
	}
	return err
}

func (c bucketClient) Create(ctx context.Context, name string, data []byte) error {
	w := c.p.w
	if w.chaotic() && w.oneIn(30) {
		w.note("object arrives late", c.p.member)
		delay := w.upTo(requestDelayElections * w.cfg.Election)
		w.clock.AfterFunc(delay, func() { _ = c.create(name, data) }) // nobody hears the answer
		return errStoreAway
	}
	return c.call(ctx, func() error { return c.create(name, data) })
}

// create stores an object, and counts what the new segments show.
func (c bucketClient) create(name string, data []byte) error {
	w, b, ctx := c.p.w, &c.p.w.archive, context.Background()
	err := b.objects.Create(ctx, name, data)
	w.logf("%s: create %s: %v", c.p.Name, name, err)
	chain, _, isSegment := strings.Cut(name, "/log/")
	if !isSegment {
		return err
	}
	if err != nil {
		w.note("archive name taken", c.p.member)
		return err
	}
	head, err := archive.Archive{Store: &b.objects}.Head(ctx, chain)
	if err != nil {
		w.fail(archiveRestores, "after %s: %v", name, err)
		return err
	}
	switch {
	case !slices.Contains(b.chains, chain):
		if b.chains = append(b.chains, chain); head.Segment.Gap != "" {
			w.note("archive gap", c.p.member)
		}
	case b.writers[chain] != head.Member:
		w.note("archive taken over", c.p.member)
	case head.Segment.Final:
		w.note("archive final segment", c.p.member)
	}
	b.writers[chain] = head.Member
	return nil
}

func (c bucketClient) Read(ctx context.Context, name string, limit int64) (data []byte, err error) {
	err = c.call(ctx, func() (err error) {
		data, err = c.p.w.archive.objects.Read(ctx, name, limit)
		return err
	})
	return data, err
}

func (c bucketClient) List(ctx context.Context, dir string) iter.Seq2[objectstore.Item, error] {
	var items iter.Seq2[objectstore.Item, error]
	if err := c.call(ctx, func() error {
		items = c.p.w.archive.objects.List(ctx, dir)
		return nil
	}); err != nil {
		return func(yield func(objectstore.Item, error) bool) { yield(objectstore.Item{}, err) }
	}
	return items
}

func (c bucketClient) Delete(ctx context.Context, name string) error {
	return c.call(ctx, func() error {
		c.p.w.note("archive pruned", c.p.member)
		c.p.w.logf("%s: delete %s", c.p.Name, name)
		return c.p.w.archive.objects.Delete(ctx, name)
	})
}
