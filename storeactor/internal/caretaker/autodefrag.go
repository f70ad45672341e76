package caretaker

import (
	"slices"
	"time"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// defragPlanner decides when this member defragments. It is pure.
//
// Whether: free pages alone say little. Each compaction frees many, and the writes until the next fill them again, so a
// file that is copied then just grows back. Only what stayed unused through several compaction cycles is waste. Under
// NOSPACE nothing is written and the file's size is the problem, so the present use counts.
//
// When: members take turns through the log (mvcc.DefragNotice). A member waits until it has seen no notice for
// defragQuiet, and proposes one. It goes ahead if that is the only new notice once it is applied: the log has one
// order, so of two rivals the second always sees the first. It then repeats the notice until it is done. A member that
// crashes just falls silent. No clocks are compared, and nothing is stored.
type defragPlanner struct {
	percent  int64 // of the file that must be waste
	bytesMin int64 // that must be waste

	// peaks has the highest use in each of the last cycles, and then in the current one.
	peaks      []int64
	cycleStart time.Duration
	compacted  proto.Revision

	notices   uint64
	noticedAt time.Duration // when notices last changed
	phase     defragPhase
	before    uint64        // notices when the claim was proposed
	claimedAt time.Duration // and the time
	renewAt   time.Duration // of the next notice while running

	// No attempt begins before again. backoff is the pause after the last failure, 0 after a success.
	again, backoff time.Duration
}

type defragPhase uint8

const (
	defragIdle     defragPhase = iota
	defragClaiming             // the first notice is proposed
	defragClaimed              // and applied
	defragRunning
)

// defragFacts are what the planner looks at.
type defragFacts struct {
	total, used int64 // bytes of the file, and those of them that hold data or soon will
	compacted   proto.Revision
	// settling reports that the sizes are about to change: a compaction or another defragmentation is under way.
	settling bool
	noSpace  bool // any member's NOSPACE alarm is raised
	notices  uint64
	// rank is this member's position among the members.
	rank, members int
	// diskFree returns the free space on the database's disk.
	diskFree func() int64
}

// defragStep is what the shell has to do.
type defragStep uint8

const (
	defragNothing defragStep = iota
	defragClaim              // propose a notice, and call claimed with the result
	defragStart              // defragment, and call finished with the result
	defragRenew              // propose a notice
	defragNoDisk             // report that the disk is too full
)

func newDefragPlanner(percent int, quota int64, f *defragFacts) *defragPlanner {
	p := &defragPlanner{
		percent: int64(percent), bytesMin: defragBytesMin, peaks: []int64{0}, compacted: f.compacted, notices: f.notices,
	}
	if quota > 0 {
		p.bytesMin = min(defragBytesMin, quota/defragQuotaDivisor)
	}
	return p
}

// nextStep returns the next step.
func (p *defragPlanner) nextStep(now time.Duration, f *defragFacts) defragStep {
	p.observe(now, f)
	switch p.phase {
	case defragClaiming:
		return defragNothing
	case defragRunning:
		if f.members <= 1 || now < p.renewAt {
			return defragNothing
		}
		p.renewAt = now + defragRenewal
		return defragRenew
	case defragClaimed:
		p.phase = defragIdle
		// If the claim took long to come back, the others may have stopped waiting for it.
		if f.notices != p.before+1 || now-p.claimedAt > defragQuiet/2 || !p.worthwhile(f) {
			return defragNothing
		}
		return p.start(now)
	case defragIdle:
	}
	quiet := defragQuiet + time.Duration(f.rank)*defragStagger
	switch {
	case now < p.again || f.settling || !p.worthwhile(f) || f.members > 1 && now-p.noticedAt < quiet:
		return defragNothing
	case f.diskFree() < diskNeeded(f.used):
		p.finished(now, false)
		return defragNoDisk
	case f.members <= 1:
		return p.start(now)
	}
	p.phase, p.before, p.claimedAt = defragClaiming, f.notices, now
	return defragClaim
}

func (p *defragPlanner) start(now time.Duration) defragStep {
	p.phase, p.renewAt = defragRunning, now+defragRenewal
	return defragStart
}

// observe records the use and the notices. A cycle ends with a compaction. Compactions in quick succession count as
// one, and a store that is not compacted has cycles too.
func (p *defragPlanner) observe(now time.Duration, f *defragFacts) {
	if f.notices != p.notices {
		p.notices, p.noticedAt = f.notices, now
	}
	if age := now - p.cycleStart; f.compacted != p.compacted && age >= defragCycleMin || age >= defragCycleMax {
		if len(p.peaks) > defragCycles {
			p.peaks = slices.Delete(p.peaks, 0, 1)
		}
		p.peaks, p.cycleStart = append(p.peaks, 0), now
	}
	p.compacted = f.compacted
	current := &p.peaks[len(p.peaks)-1]
	*current = max(*current, f.used)
}

// peak is the highest use in the cycles that count.
func (p *defragPlanner) peak() int64 { return slices.Max(p.peaks) }

func (p *defragPlanner) worthwhile(f *defragFacts) bool {
	waste, percent := f.total-p.peak(), p.percent
	if f.noSpace {
		waste, percent = f.total-f.used, min(percent, defragNoSpacePercent)
	} else if len(p.peaks) <= defragCycles {
		return false
	}
	return waste >= p.bytesMin && waste*100 >= f.total*percent
}

// diskNeeded is the free space for a copy of so many bytes, for its growth while it is made, and for the WAL.
func diskNeeded(used int64) int64 { return used + used/4 + dbfile.HeadroomBytes }

// claimed takes the result of defragClaim.
func (p *defragPlanner) claimed(now time.Duration, applied bool) {
	p.phase, p.noticedAt = defragIdle, now
	if applied {
		p.phase = defragClaimed
	}
}

// finished takes the result of defragStart.
func (p *defragPlanner) finished(now time.Duration, ok bool) {
	p.phase, p.backoff = defragIdle, min(max(2*p.backoff, defragPauseMin), defragPauseMax)
	if ok {
		p.backoff = 0
	}
	p.again = now + max(p.backoff, defragPauseMin)
}
