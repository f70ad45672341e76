package watchactor

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"troupe/proto"
)

// Inspect returns at most streamsMax streams, each with at most watchesMax watches. Streams whose client has stopped
// reading come first, then those that read history, the furthest behind at the front, then those with most bytes
// queued. It does not wait for mailboxes or clients. The error is ErrStopped, or context.Cause(ctx) if ctx has ended.
func (c *Client) Inspect(ctx context.Context, streamsMax, watchesMax int) ([]proto.StreamInfo, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	c.mu.Lock()
	stopped, streams := c.stopped, slices.Collect(maps.Values(c.streams))
	c.mu.Unlock()
	if stopped {
		return nil, ErrStopped
	}
	list := make([]ranked[*Stream], len(streams))
	for i, s := range streams {
		stats := s.reader.Stats()
		list[i] = rank(s, stats.Behind > 0, stats.Position, -stats.Bytes, int64(s.id))
		if s.sending.stalled() > 0 {
			list[i].position = math.MinInt64
		}
	}
	infos := []proto.StreamInfo{}
	for _, r := range top(list, streamsMax) {
		infos = append(infos, r.item.inspect(watchesMax))
	}
	return infos, nil
}

func (s *Stream) inspect(watchesMax int) proto.StreamInfo {
	s.mu.Lock()
	watches := slices.Collect(maps.Values(s.watches))
	s.mu.Unlock()
	list := make([]ranked[*watch], len(watches))
	for i, w := range watches {
		position, _ := w.cursor.Position()
		unsent := w.firstUnsent()
		list[i] = rank(w, unsent != 0, int64(unsent), position, w.id)
	}
	stats := s.reader.Stats()
	info := proto.StreamInfo{Stream: s.Number(), Watches: len(watches), QueuedBytes: stats.Bytes, Resyncs: stats.Resyncs}
	info.Stalled = s.sending.stalled()
	for _, r := range top(list, watchesMax) {
		w := r.item
		position, behind := w.cursor.Position()
		info.Shown = append(info.Shown, proto.WatchInfo{
			ID: w.id, Key: []byte(w.keys.Key), End: []byte(w.keys.End), Next: proto.Revision(position) + 1, Behind: behind,
			Unsent: w.firstUnsent(),
		})
	}
	return info
}

// firstUnsent returns 0 if the watch is current. Its position alone does not tell, because that is old also if the
// range is quiet.
func (w *watch) firstUnsent() (first proto.Revision) {
	w.cursor.Peek(func(r *run, position int64) bool {
		first = max(r.first, proto.Revision(position)+1)
		return false
	})
	if missing, found := w.cursor.NextMissing(); found && first == 0 {
		return proto.Revision(missing)
	}
	return first
}

// ranked is an item with its sort keys.
type ranked[T any] struct {
	item               T
	position, then, id int64
}

// rank puts items that are behind first, by position.
func rank[T any](item T, behind bool, position, then, id int64) ranked[T] {
	if !behind {
		position = math.MaxInt64
	}
	return ranked[T]{item, position, then, id}
}

func top[T any](list []ranked[T], n int) []ranked[T] {
	slices.SortFunc(list, func(a, b ranked[T]) int {
		return cmp.Or(cmp.Compare(a.position, b.position), cmp.Compare(a.then, b.then), cmp.Compare(a.id, b.id))
	})
	return list[:min(max(n, 0), len(list))]
}
