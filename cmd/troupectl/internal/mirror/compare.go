package mirror

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/actors"
)

const (
	// The pause after an overtaken comparison doubles between these, since each attempt reads both sides again.
	pauseMin = time.Second
	pauseMax = reportInterval
	// extrasNamedMax is how many of the keys that only the destination has are named, unless in a dry run.
	extrasNamedMax = 10
	// keysPerReport is how many keys are compared between two looks at the clock.
	keysPerReport = 64
)

// action is what a comparison does with a key that differs.
type action string

const (
	actionCreate    action = "create"
	actionOverwrite action = "overwrite"
	actionDelete    action = "delete"
	// actionExtra leaves a key that only the destination has.
	actionExtra action = "extra"
)

// comparison is one pass over both sides. It writes only behind its cursor in the destination.
type comparison struct {
	*mirror
	original, copied *cursor
	pruning          bool
	pending          batch
	found            difference
}

// compareLatest makes the copy equal to the source's present state.
func (m *mirror) compareLatest(ctx context.Context) error {
	for {
		if err := m.retry(ctx, m.source, m.pollSource); err != nil {
			return err
		}
		if err := m.compare(ctx, m.source.revision); !compacted(err) {
			return err
		}
		if err := m.wait(ctx, m.overtaken()); err != nil {
			return err
		}
	}
}

// overtaken reports that a comparison has outlasted the source's history, and returns the pause before the next.
func (m *mirror) overtaken() time.Duration {
	m.pause = min(max(2*m.pause, pauseMin), pauseMax)
	m.report.warn(fmt.Sprintf("the source was compacted during the comparison, which begins again after %v\n"+
		"  if this repeats, raise its --auto-compaction-retention, or kube-apiserver's --etcd-compaction-interval", m.pause))
	return m.pause
}

func (m *mirror) wait(ctx context.Context, pause time.Duration) error {
	if err := m.report.status(stateWaiting); err != nil {
		return err
	}
	return actors.Pause(ctx, pause)
}

// compare makes the copy equal to the source at a revision.
func (m *mirror) compare(ctx context.Context, revision int64) error {
	began := time.Now()
	c := comparison{
		mirror: m, original: m.newCursor(m.source, revision), copied: m.newCursor(m.destination, 0),
		pruning: m.prune, found: difference{State: stateCompared, Revision: revision, DryRun: m.dryRun},
	}
	if err := c.protectSource(ctx); err != nil {
		return err
	}
	if err := c.walk(ctx); err != nil {
		return err
	}
	if err := m.flush(ctx, &c.pending); err != nil {
		return err
	}
	m.position.advance(revision)
	m.pruneSkipped = m.prune && !c.pruning
	if !m.compareAt.After(began) {
		m.compareAt = time.Time{}
	}
	if !m.recheckAt.After(began) {
		m.recheckAt = time.Time{}
		clear(m.unanswered)
	}
	return m.report.compared(c.found)
}

// protectSource refuses to prune a prefix that encloses the source's in one cluster. That would delete the originals,
// and the watch would then delete their copies. Equal IDs prove nothing, so it also looks for a shared history.
func (c *comparison) protectSource(ctx context.Context) error {
	encloses := c.prefix != c.destPrefix && strings.HasPrefix(c.prefix, c.destPrefix)
	if !c.pruning || !encloses || c.source.id != c.destination.id {
		return nil
	}
	original, err := c.original.peek(ctx)
	if err != nil || original == nil {
		return err
	}
	var shared bool
	err = c.retry(ctx, c.destination, func(ctx context.Context) error {
		r, err := c.destination.kv.Range(ctx,
			&pb.RangeRequest{Key: original.Key, Revision: c.found.Revision, KeysOnly: true})
		if status.Code(err) == codes.OutOfRange { // it lacks that revision
			return nil
		}
		shared = len(r.GetKvs()) == 1 && r.Kvs[0].ModRevision == original.ModRevision
		return err
	})
	if err != nil || !shared {
		return err
	}
	return fmt.Errorf("both sides seem to be one cluster, so --prune would delete the source's keys: they share an ID, "+
		"and the key %.200q at revision %d\n  name another cluster, or a --dest-prefix that does not overlap --prefix",
		original.Key, original.ModRevision)
}

func (c *comparison) walk(ctx context.Context) error {
	for steps := 1; ; steps++ {
		original, err := c.original.peek(ctx)
		if err != nil {
			return err
		}
		copied, err := c.copied.peek(ctx)
		if err != nil || original == nil && copied == nil {
			return err
		}
		switch order := c.order(original, copied); {
		case order < 0:
			c.original.skip()
			err = c.compareKey(ctx, original, nil)
		case order > 0:
			c.copied.skip()
			err = c.handleExtra(ctx, copied.Key)
		default:
			c.original.skip()
			c.copied.skip()
			err = c.compareKey(ctx, original, copied)
		}
		if err == nil && steps%keysPerReport == 0 {
			err = c.report.comparing(c.found.Keys, c.original.pages.Total())
		}
		if err != nil {
			return err
		}
	}
}

// order compares two keys without their prefixes. The end of a side comes after every key.
func (c *comparison) order(original, copied *mvccpb.KeyValue) int {
	switch {
	case original == nil:
		return 1
	case copied == nil:
		return -1
	}
	return bytes.Compare(original.Key[len(c.prefix):], copied.Key[len(c.destPrefix):])
}

// compareKey also overwrites an equal value that has a lease, as in a restored copy: nobody renews that lease there.
func (c *comparison) compareKey(ctx context.Context, original, copied *mvccpb.KeyValue) error {
	key, named := c.rename(original.Key)
	if !named {
		return nil
	}
	c.found.Keys++
	switch {
	case copied == nil:
		c.found.Created++
		return c.correct(ctx, actionCreate, change{key: key, value: original.Value})
	case !bytes.Equal(original.Value, copied.Value) || copied.Lease != 0:
		c.found.Overwritten++
		return c.correct(ctx, actionOverwrite, change{key: key, value: original.Value})
	}
	return nil
}

// handleExtra deletes or reports a key that only the destination has.
func (c *comparison) handleExtra(ctx context.Context, key []byte) error {
	if sourceEmpty := c.found.Keys == 0 && len(c.original.page) == 0; sourceEmpty && c.pruning && !c.pruneToEmpty {
		refusal := fmt.Errorf("the source has no key under %q, so --prune would delete the whole copy\n"+
			"  check --endpoints and --prefix, or add --prune-to-empty", c.prefix)
		if c.position.revision == 0 {
			return refusal
		}
		c.report.warn(refusal.Error()) // a mirror that has been running goes on
		c.pruning = false
	}
	if c.pruning || c.unanswered[string(key)] {
		c.found.Deleted++
		return c.correct(ctx, actionDelete, change{key: key, deletes: true})
	}
	c.found.Extra++
	if c.dryRun {
		return c.report.planned(actionExtra, key)
	}
	if c.found.Extra <= extrasNamedMax {
		c.report.warn(fmt.Sprintf("only the destination has the key %.200q", key))
	}
	return nil
}

func (c *comparison) correct(ctx context.Context, a action, correction change) error {
	if c.dryRun {
		return c.report.planned(a, correction.key)
	}
	return c.add(ctx, &c.pending, unit{correction})
}
