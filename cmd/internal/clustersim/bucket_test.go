package clustersim

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/objectstore/storetest"
)

// requestDelayElections bounds the stall of a request, in election timeouts. The retention is longer: no member can
// prevent a request that arrives after its successors were pruned.
const requestDelayElections = 4

var (
	errStoreAway     = errors.New("the object store does not answer")
	errStoreFull     = errors.New("the object store is full")
	errStoreReadOnly = errors.New("the object store is read-only")
)

// volume is what can be mounted at the archive's URL.
type volume struct {
	storetest.Memory
	// urlSuffix is set if the volume has a URL of its own.
	urlSuffix string
	sizes     map[string]int
	// capacity bounds bytes, unless it is 0.
	bytes, capacity int
	readOnlyUntil   time.Duration
	// encrypted says since when each chain has had an encrypted segment.
	encrypted map[string]time.Duration
	// strays are the objects that were on their way to another volume when this one was mounted.
	strays []string
}

func newVolume() *volume {
	return &volume{sizes: map[string]int{}, encrypted: map[string]time.Duration{}}
}

// hasStray reports whether a stray object is still in a chain.
func (v *volume) hasStray(chain string) bool {
	return slices.ContainsFunc(v.strays, func(name string) bool { return chainOf(name) == chain && v.sizes[name] > 0 })
}

func chainOf(object string) string {
	chain, _, _ := strings.Cut(object, "/")
	return chain
}

// volume returns what the member has mounted.
func (w *world) volume(m *member) *volume { return cmp.Or(m.mountPoint, w.backup.shared) }

// bucket is the object store that all members share, with what the checkers know of it.
type bucket struct {
	shared *volume
	// Among other faults, three calls in glitchOdds fail or stall.
	glitchOdds int
	// latency bounds each way of a call.
	latency time.Duration
	// Every call fails until awayUntil, or until the faults end.
	awayUntil time.Duration
	// chains are those that were begun, and writers maps each to the member that created its last segment.
	chains  []string
	writers map[string]string
	// earlier is the log of the cluster before a restore, and earlierSeries are the series that it began.
	earlier               []*entry
	series, earlierSeries []string
}

// startSilenceTimeout is the silence of the store after which a start goes on without it.
const startSilenceTimeout = 2 * time.Second

// bucketClient is one process's way to the bucket. A call takes effect between two delays.
type bucketClient struct{ p *process }

func (c bucketClient) String() string { return "simulated" + c.p.w.volume(c.p.member).urlSuffix }

// call runs a request. Among other faults it may stall, be refused, or take effect without an answer.
func (c bucketClient) call(ctx context.Context, request func(*volume) error) (err error) {
	w := c.p.w
	defer func() {
		if errors.Is(err, errStoreAway) {
			c.p.storeFailedAt = w.now()
		}
	}()
	if err := context.Cause(ctx); err != nil {
		return err
	}
	fault := -1
	if w.chaotic() {
		fault = w.random.IntN(w.backup.glitchOdds)
	}
	w.sleep(w.upTo(w.backup.latency))
	switch {
	case w.faulty && w.now() < w.backup.awayUntil:
		return errStoreAway
	case fault == 0:
		w.note("object store refuses", c.p.member)
		return errStoreAway
	case fault == 1:
		w.note("object store stalls", c.p.member)
		stall := w.upTo(requestDelayElections * w.cfg.Election)
		if stall+2*w.backup.latency+jobDelayMax >= startSilenceTimeout {
			c.p.storeFailedAt = w.now()
		}
		w.sleep(stall)
	}
	v := w.volume(c.p.member)
	err = request(v)
	w.sleep(w.upTo(w.backup.latency))
	if fault == 2 {
		w.note("object store loses its answer", c.p.member)
		return errStoreAway
	}
	c.p.noteResponse(v)
	return err
}

func (c bucketClient) Create(ctx context.Context, name string, data []byte) error {
	w, meant := c.p.w, c.p.backupWriter.readFrom[chainOf(name)]
	if w.chaotic() && w.oneIn(w.backup.glitchOdds/2) {
		w.note("object arrives late", c.p.member)
		v, delay := w.volume(c.p.member), w.upTo(requestDelayElections*w.cfg.Election)
		w.clock.AfterFunc(delay, func() { _ = c.create(v, meant, name, data) }) // nobody hears the answer
		return errStoreAway
	}
	return c.call(ctx, func(v *volume) error { return c.create(v, meant, name, data) })
}

// create stores an object, and counts what the new segments show. Its sender has last seen its chain in meant.
func (c bucketClient) create(v, meant *volume, name string, data []byte) error {
	w, b, ctx := c.p.w, &c.p.w.backup, context.Background()
	if err := c.refusal(v, name, len(data)); err != nil {
		return err
	}
	err := v.Create(ctx, name, data)
	if err == nil {
		v.sizes[name], v.bytes = len(data), v.bytes+len(data)
		if meant != nil && v != meant && !strings.Contains(name, "/parts/") && chainOf(name) != name {
			w.note("object reaches another store", c.p.member)
			v.strays = append(v.strays, name)
		}
		c.p.checkBackupKeys(data)
		c.p.checkDrillCreated(name)
		c.p.noteCreated(v, name, data)
	}
	w.logf("%s: create %s: %v", c.p.Name, name, err)
	chain, _, isSegment := strings.Cut(name, "/log/")
	if !isSegment {
		return err
	}
	if err != nil {
		w.note("archive name taken", c.p.member)
		return err
	}
	head, err := continuous.Backup{Store: v}.Head(ctx, chain)
	if err != nil {
		w.fail(backupRestores, "after %s: %v", name, err)
		return err
	}
	if w.accidents != nil {
		c.p.noteBackedUp(v, head)
	}
	if !slices.Contains(b.series, head.Series) {
		b.series = append(b.series, head.Series)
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

// refusal says why a volume does not take an object.
func (c bucketClient) refusal(v *volume, name string, bytes int) (err error) {
	switch w := c.p.w; {
	case w.now() < v.readOnlyUntil:
		err = errStoreReadOnly
	case v.capacity > 0 && v.sizes[name] == 0 && v.bytes+bytes > v.capacity:
		err = errStoreFull
	default:
		return nil
	}
	c.p.w.note(err.Error(), c.p.member)
	return err
}

func (c bucketClient) Read(ctx context.Context, name string, limit int64) (data []byte, err error) {
	err = c.call(ctx, func(v *volume) (err error) {
		if data, err = v.Read(ctx, name, limit); err == nil {
			c.p.backupWriter.readFrom[chainOf(name)] = v
		}
		return err
	})
	return data, err
}

func (c bucketClient) List(ctx context.Context, r objectstore.Range, visit func(objectstore.Item)) error {
	return c.call(ctx, func(v *volume) error { return v.List(ctx, r, visit) })
}

func (c bucketClient) Delete(ctx context.Context, name string) error {
	return c.call(ctx, func(v *volume) error {
		if c.p.w.now() < v.readOnlyUntil {
			return errStoreReadOnly
		}
		c.p.w.note("archive pruned", c.p.member)
		c.p.w.logf("%s: delete %s", c.p.Name, name)
		if size, exists := v.sizes[name]; exists {
			v.bytes -= size
			delete(v.sizes, name)
			c.p.noteDeleted(v, name)
		}
		return v.Delete(ctx, name)
	})
}
