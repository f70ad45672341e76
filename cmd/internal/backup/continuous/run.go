package continuous

import (
	"context"
	"slices"
	"sort"
	"sync"
	"time"
)

const (
	// ClockTolerance is the difference between clocks, and the lag of a writer, that goes unnoticed.
	ClockTolerance = 5 * time.Second
	// silenceMax ends a run among segments that do not name theirs. An idle writer adds a segment every minute.
	silenceMax = 2 * time.Minute
	// scanWidth is how many headers of such segments are read at a time.
	scanWidth = 32
)

// RunHeader is what a segment says about its run: the consecutive segments that one process has written, with one set
// of keys, while its clock did not step and it kept up with the cluster.
type RunHeader struct {
	// First is the number of the run's first segment.
	First uint64 `json:"first"`
	// Since is a moment that a quorum has confirmed as the latest. The entries up to it may be much older than their
	// times. It is zero if the writer had no such moment, and then the run vouches for no time.
	Since RestorePoint `json:"since,omitzero"`
	// StepMillis is how far the run's clock is ahead of that of the run before, if the writer could measure that.
	StepMillis int64 `json:"step_ms,omitempty"`
	// ElapsedMillis is for how long writers have been running in this chain up to this segment, by monotonic clocks.
	ElapsedMillis int64 `json:"elapsed_ms"`
	// KeysAfter is the last segment before the run that names other keys, or 0.
	KeysAfter uint64 `json:"keys_after,omitempty"`
	// FlushMillis is the writer's flush interval. Versions up to 0.5 wrote none.
	FlushMillis int64 `json:"flush_ms,omitempty"`
	// RetentionMillis is the retention that an operator has chosen, if the writer knows one. KeepAll stands for no limit.
	RetentionMillis int64 `json:"retention_ms,omitempty"`
}

// KeepAll is a value of RunHeader.RetentionMillis.
const KeepAll = -1

// Run is what a chain still holds of a run.
type Run struct {
	// First and Last are the numbers of its segments.
	First, Last uint64
	// From and To bound the moments whose times it vouches for. From is zero if there are none.
	From, To RestorePoint
	Step     time.Duration
	// Encrypted and Plain say which kinds of payload it has. Keys are as in Header.
	Encrypted, Plain bool
	Keys             []string
}

// ReadRuns sets c.Runs. It reads one header for each run, but every header of the segments that do not name their run.
// If there are more of those than scanMax, it leaves them out and sets c.RunsIncomplete.
func (a Backup) ReadRuns(ctx context.Context, c *Chain, scanMax int) error {
	c.Runs, c.RunsIncomplete = nil, false
	var unnamed []*Header // consecutive, the last first
	flush := func() {
		c.Runs, unnamed = append(c.Runs, inferRuns(unnamed)...), nil
	}
	left := c.segments
	if c.Head != nil { // a misdirected segment's run would pass for that of the segments before it
		head, _ := slices.BinarySearch(left, c.Head.Segment.Number)
		left = left[:head+1]
	}
	for width := 1; len(left) > 0; {
		headers, err := a.segmentHeaders(ctx, c, left[max(0, len(left)-width):])
		if err != nil {
			return err
		}
		width = scanWidth
		for _, h := range slices.Backward(headers) {
			left = left[:len(left)-1]
			if h == nil {
				flush()
				continue
			}
			if h.Segment.Run != nil {
				flush()
				run, err := a.namedRun(ctx, c, h)
				if err != nil {
					return err
				}
				before, _ := slices.BinarySearch(left, run.First)
				c.Runs, left, width = append(c.Runs, run), left[:before], 1
				break
			}
			unnamed = append(unnamed, h)
			if len(left) >= scanMax {
				c.RunsIncomplete, left, unnamed = true, nil, nil
				break
			}
		}
	}
	flush()
	slices.Reverse(c.Runs)
	return nil
}

// segmentHeaders reads headers side by side. One that is unusable, or of another series, is nil.
func (a Backup) segmentHeaders(ctx context.Context, c *Chain, numbers []uint64) ([]*Header, error) {
	headers, errs := make([]*Header, len(numbers)), make([]error, len(numbers))
	read := func(i int) { headers[i], errs[i] = a.SegmentHeader(ctx, c.Name, numbers[i]) }
	var reading sync.WaitGroup
	for i := range len(numbers) - 1 {
		reading.Go(func() { read(i) })
	}
	read(len(numbers) - 1)
	reading.Wait()
	for i, err := range errs {
		if err != nil && !Unusable(err) {
			return nil, err
		}
		if err != nil || headers[i].Series != c.Series {
			headers[i] = nil
		}
	}
	return headers, nil
}

// firstConsecutive returns the first of the consecutive numbers that end with last.
func firstConsecutive(sorted []uint64, last uint64) uint64 {
	end, _ := slices.BinarySearch(sorted, last)
	return sorted[sort.Search(end, func(i int) bool { return last-sorted[i] == uint64(end-i) })]
}

// namedRun describes the run that ends with a segment. It does not reach back over a missing one, because what follows
// that may be misdirected.
func (a Backup) namedRun(ctx context.Context, c *Chain, last *Header) (Run, error) {
	s := last.Segment
	r := Run{First: max(min(s.Run.First, s.Number), firstConsecutive(c.segments, s.Number)), Last: s.Number,
		From: s.Run.Since, To: s.End, Keys: last.Keys, Encrypted: len(last.Keys) > 0, Plain: len(last.Keys) == 0,
		Step: time.Duration(s.Run.StepMillis) * time.Millisecond}
	if r.First > s.Run.First && r.From != (RestorePoint{}) { // its beginning has been pruned or lost
		first, err := a.segmentHeaders(ctx, c, []uint64{r.First})
		if err != nil {
			return r, err
		}
		r.Step = 0
		if first[0] != nil && first[0].Segment.End.Index >= r.From.Index {
			r.From = first[0].Segment.End
		}
	}
	if r.From.Index > r.To.Index || r.From.Time.After(r.To.Time) {
		r.From = RestorePoint{}
	}
	return r, nil
}

// inferRuns divides consecutive segments that do not name their runs. Both lists have the last first.
func inferRuns(headers []*Header) (runs []Run) {
	var before *Header
	for _, h := range slices.Backward(headers) {
		s := h.Segment
		if before == nil || beginsRun(before, h) {
			runs = append(runs, Run{First: s.Number, From: s.End})
		}
		r := &runs[len(runs)-1]
		r.Last, r.To, before = s.Number, s.End, h
		r.Encrypted = r.Encrypted || h.Payload.Encrypted
		r.Plain = r.Plain || h.Payload.Bytes > 0 && !h.Payload.Encrypted
	}
	slices.Reverse(runs)
	return runs
}

func beginsRun(before, h *Header) bool {
	pause := h.Segment.End.Time.Sub(before.Segment.End.Time)
	return before.Segment.Final || before.Member != h.Member || pause < -ClockTolerance || pause > silenceMax
}
