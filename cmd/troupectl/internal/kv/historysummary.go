package kv

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/changes"
	"troupe/cmd/troupectl/internal/cli"
)

// printSummary prints the last change of each key, the newest first.
func (h *history) printSummary(ctx context.Context, last int64) error {
	summary, err := h.summarize(ctx, last)
	if err != nil {
		return err
	}
	h.compacted = max(h.compacted, summary.Compacted)
	for _, key := range summary.Keys() {
		c := change{Revision: key.Revision, Operation: "PUT", Key: []byte(key.Name), Kind: key.Kind, Changes: key.Count}
		if key.Kind == changes.Deleted {
			c.Operation = "DELETE"
		}
		var below string
		if h.display.Diffs {
			below, err = h.readDiff(ctx, key, last)
			if err != nil {
				return err
			}
		}
		if err := h.printChange(c, cli.Text(h.env.Bytes(c.Key)), below); err != nil {
			return err
		}
	}
	for _, gap := range summary.Gaps() {
		h.remark(gap)
	}
	return nil
}

// summarize collects the last change of each key, up to the revision last. With --deletions, it filters the events
// before grouping them by key. Otherwise a key that was deleted and created again would not be listed.
func (h *history) summarize(ctx context.Context, last int64) (*changes.Summary, error) {
	if !h.deletions {
		return Summarize(ctx, h.env, h.client, h.key, h.end, changes.Period{First: h.from, Last: last}, 0)
	}
	first := max(h.from, 1)
	var summary changes.Summary
	add := func(key []byte, revision int64) {
		summary.Add(&mvccpb.Event{Kv: &mvccpb.KeyValue{Key: key, ModRevision: revision}})
	}
	compacted, err := Deletions(ctx, h.env, h.client, []byte(h.key), []byte(h.end), first, last, add)
	summary.Trim()
	summary.Compacted = compacted
	return &summary, err
}

// readDiff returns the diff for a key's last change. It has to read the values before and after that change, because a
// summary stores no values.
func (h *history) readDiff(ctx context.Context, key changes.Key, last int64) (_ string, err error) {
	after := &mvccpb.KeyValue{Key: []byte(key.Name)}
	if key.Kind != changes.Deleted {
		after, err = h.readAt(ctx, key.Name, last) // read at last, because the change's own revision may be compacted
		if err != nil {
			return "", err
		}
	}
	before, err := h.readAt(ctx, key.Name, key.Revision-1)
	if err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
		return "", err
	}
	return h.diff(ctx, &mvccpb.Event{Kv: after, PrevKv: before}), nil
}

// readAt returns the key's version at revision, or nil if the key did not exist then.
func (h *history) readAt(ctx context.Context, key string, revision int64) (*mvccpb.KeyValue, error) {
	ctx, cancel := h.env.Timeout(ctx)
	defer cancel()
	r, err := h.client.Get(ctx, key, clientv3.WithRev(revision))
	if err != nil {
		return nil, fmt.Errorf("read %s at revision %d: %w", cli.Text(key), revision, err)
	}
	if len(r.Kvs) == 0 {
		return nil, nil
	}
	return r.Kvs[0], nil
}
