package continuous

import (
	"context"
	"slices"
	"time"
)

const (
	// pausesRead is how many pauses between segments are read to infer a flush interval.
	pausesRead = 32
	// pausesMin is more than those that the beginning of a chain and its first base cut short.
	pausesMin = 3
)

// FlushInterval returns the flush interval of the writer of a chain's head, or 0 if that is unknown. For a writer that
// has not recorded it, it is the longest of the last pauses between its segments, which the interval does not exceed.
func (a Backup) FlushInterval(ctx context.Context, c *Chain) (time.Duration, error) {
	head := c.Head.Segment
	if head.Run != nil && head.Run.FlushMillis > 0 {
		return time.Duration(head.Run.FlushMillis) * time.Millisecond, nil
	}
	if head.Number <= pausesMin {
		return 0, nil
	}
	var numbers []uint64
	for n := max(head.Number, pausesRead+1) - pausesRead; n <= head.Number; n++ {
		numbers = append(numbers, n)
	}
	headers, err := a.segmentHeaders(ctx, c, numbers)
	if err != nil {
		return 0, err
	}
	var pauses []time.Duration
	for i, h := range headers[1:] {
		if before := headers[i]; before != nil && h != nil && waitedBetween(before, h) {
			pauses = append(pauses, h.Segment.End.Time.Sub(before.Segment.End.Time))
		}
	}
	if len(pauses) < pausesMin {
		return 0, nil
	}
	return max(slices.Max(pauses), 0), nil
}

// waitedBetween reports whether one process wrote two segments, and neither its stop nor a full segment hurried it.
func waitedBetween(before, h *Header) bool {
	sameRun := h.Segment.Run == nil || h.Segment.Run.First < h.Segment.Number
	return sameRun && before.Member == h.Member && !before.Segment.Final && !h.Segment.Final &&
		max(before.Payload.PlainBytes, h.Payload.PlainBytes) < ObjectBytes/2
}
