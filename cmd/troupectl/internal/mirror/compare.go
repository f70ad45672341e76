package mirror

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

const (
	compactedMeanwhile = "the source was compacted during the comparison, which begins again"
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
		m.report.warn(compactedMeanwhile)
	}
}

// compare makes the copy equal to the source at a revision.
func (m *mirror) compare(ctx context.Context, revision int64) error {
	began := time.Now()
	c := comparison{
		mirror: m, original: m.newCursor(m.source, revision), copied: m.newCursor(m.destination, 0),
		pruning: m.prune, found: difference{State: stateCompared, Revision: revision, DryRun: m.dryRun},
	}
	if err := c.walk(ctx); err != nil {
		return err
	}
	if err := m.flush(ctx, &c.pending); err != nil {
		return err
	}
	m.position.advance(revision)
	if !m.compareAt.After(began) {
		m.compareAt = time.Time{}
	}
	if !m.recheckAt.After(began) {
		m.recheckAt = time.Time{}
		clear(m.unanswered)
	}
	return m.report.compared(c.found)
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
			err = c.report.comparing(c.found.Keys, c.original.total)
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
