package continuous

import (
	"context"
	"slices"
	"time"
)

const (
	// pausesRead is how many pauses between segments are read to infer a flush interval.
	pausesRead = 32
	// pausesMin is the fewest pauses between two segments from which a flush interval is inferred. It exceeds the number
	// of pauses that are cut short by the beginning of a chain and by its first base backup.
	pausesMin = 3
)

// FlushInterval returns the flush interval of the member that wrote a chain's last segment, or 0 if it is unknown. If
// that member did not record its interval, the result is the longest recent pause between two segments. That is an
// upper bound of the real interval.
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

// waitedBetween reports whether the writer waited for at least a flush interval between the segments before and h. That
// requires that one process wrote both, and that it did not write early because it was stopping or because a segment
// was full.
func waitedBetween(before, h *Header) bool {
	sameRun := h.Segment.Run == nil || h.Segment.Run.First < h.Segment.Number
	return sameRun && before.Member == h.Member && !before.Segment.Final && !h.Segment.Final &&
		max(before.Payload.PlainBytes, h.Payload.PlainBytes) < ObjectBytes/2
}
