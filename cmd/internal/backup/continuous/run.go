package continuous

import (
	"context"
	"slices"
	"sort"
	"sync"
	"time"
)

const (
	// ClockTolerance is the largest difference between two clocks, and the largest lag of a writer, that is tolerated
	// without doubting the recorded times.
	ClockTolerance = 5 * time.Second
	// silenceMax is the longest pause within a run, when runs are inferred from segments without a RunHeader. Even an idle
	// writer adds a segment every minute.
	silenceMax = 2 * time.Minute
	// scanWidth is how many headers are read at a time from segments without a RunHeader.
	scanWidth = 32
)

// RunHeader describes the run that a segment belongs to. A run is a range of consecutive segments that one process has
// written with one set of encryption keys. During a run, the writer's wall clock did not jump, and the writer kept up
// with the cluster.
type RunHeader struct {
	// First is the number of the run's first segment.
	First uint64 `json:"first"`
	// Since is the restore point after which the run's times are reliable. From there on, the writer's checks with a
	// quorum show that it was up to date. Entries up to Since may have been committed long before their recorded times.
	// Since is zero if the writer had no such confirmation, and then none of the run's times is reliable.
	Since RestorePoint `json:"since,omitzero"`
	// StepMillis is how far this run's clock is ahead of the previous run's clock, if the writer could measure that.
	StepMillis int64 `json:"step_ms,omitempty"`
	// ElapsedMillis is the total running time of the chain's writers up to this segment, measured by monotonic clocks.
	ElapsedMillis int64 `json:"elapsed_ms"`
	// KeysAfter is the number of the last segment before this run that was written with different keys, or 0.
	KeysAfter uint64 `json:"keys_after,omitempty"`
	// FlushMillis is the writer's flush interval. Versions up to 0.5 did not write it.
	FlushMillis int64 `json:"flush_ms,omitempty"`
	// RetentionMillis is the retention that an operator has chosen, or 0 if the writer knows of no choice. KeepAll means
	// no limit.
	RetentionMillis int64 `json:"retention_ms,omitempty"`
}

// KeepAll is the value of RunHeader.RetentionMillis for an unlimited retention.
const KeepAll = -1

// Run describes the segments of a run that are still in the chain; see RunHeader.
type Run struct {
	// First and Last are the numbers of the run's first and last segment.
	First, Last uint64
	// From and To bound the restore points for which the run has reliable times. From is zero if there are none.
	From, To RestorePoint
	Step     time.Duration
	// Encrypted is set if the run has encrypted payloads, and Plain if it has unencrypted ones. Keys is Header.Keys.
	Encrypted, Plain bool
	Keys             []string
}

// ReadRuns sets c.Runs, the ranges of segments that one process has timed without a break. For segments that have a
// RunHeader, it reads one header per run. For segments without a RunHeader, it must read every header. If there are
// more such segments than scanMax, ReadRuns skips them and sets c.RunsIncomplete.
func (a Backup) ReadRuns(ctx context.Context, c *Chain, scanMax int) error {
	c.Runs, c.RunsIncomplete = nil, false
	var unnamed []*Header // consecutive segments without a RunHeader, newest first
	flush := func() {
		c.Runs, unnamed = append(c.Runs, inferRuns(unnamed)...), nil
	}
	left := c.segments
	// Ignore segments after the head. Such a segment may be misdirected, and its RunHeader would then wrongly be applied
	// to the segments before it.
	if c.Head != nil {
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

// segmentHeaders reads the headers of the numbered segments concurrently. The result has nil for a segment that is
// unusable or belongs to another series.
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

// firstConsecutive returns the start of the unbroken sequence of numbers in sorted that ends with last.
func firstConsecutive(sorted []uint64, last uint64) uint64 {
	end, _ := slices.BinarySearch(sorted, last)
	return sorted[sort.Search(end, func(i int) bool { return last-sorted[i] == uint64(end-i) })]
}

// namedRun describes the run (a range of segments that one process has timed without a break) that ends with the
// segment last, from that segment's RunHeader. The result does not reach back across a missing segment, because the
// segments after a hole may have been meant for another object store.
func (a Backup) namedRun(ctx context.Context, c *Chain, last *Header) (Run, error) {
	s := last.Segment
	r := Run{First: max(min(s.Run.First, s.Number), firstConsecutive(c.segments, s.Number)), Last: s.Number,
		From: s.Run.Since, To: s.End, Keys: last.Keys, Encrypted: len(last.Keys) > 0, Plain: len(last.Keys) == 0,
		Step: time.Duration(s.Run.StepMillis) * time.Millisecond}
	if r.First > s.Run.First && r.From != (RestorePoint{}) { // the run's first segments were pruned or lost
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

// inferRuns groups consecutive segments that have no RunHeader into runs. Both the headers and the result are ordered
// newest first.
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
