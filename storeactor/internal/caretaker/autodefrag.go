package caretaker

import (
	"slices"
	"time"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// defragPlanner decides whether and when this member defragments its database automatically. It is pure: it has no
// clock and does no I/O.
//
// Free pages alone are no reason to defragment. Each compaction frees many pages, and the writes until the next
// compaction fill them again, so a defragmented file would just grow back. Only space that has stayed unused through
// several compaction cycles counts as waste. The exception is the NOSPACE alarm. Clients cannot add data under that
// alarm, and the file's size is the problem, so all space that is unused at present counts as waste.
//
// Only one member should defragment at a time. Members coordinate through raft entries called notices
// (mvcc.DefragNotice). A member waits until it has seen no notice for at least defragQuiet, and then proposes a notice
// as its claim. When the claim has been applied, the member defragments only if the claim is the only new notice.
// Suppose that m1 and m2 claim at the same time, and that m1's notice comes first in the log. Then m2 always sees two
// new notices, and backs off. The only member of a cluster sends no notices.
//
// A member repeats its notice while it defragments. If the member crashes, its notices stop, and another member may
// claim. So members compare no clocks, and store nothing.
type defragPlanner struct {
	percent  int64 // the least waste that is worth a defragmentation, in percent of the file
	bytesMin int64 // the least waste that is worth a defragmentation, in bytes

	// peaks has the highest number of bytes in use during each of the last compaction cycles. Its last element is for the
	// current cycle.
	peaks      []int64
	cycleStart time.Duration
	compacted  proto.Revision

	notices   uint64
	noticedAt time.Duration // when the count of notices last changed
	phase     defragPhase
	before    uint64        // the count of notices when this member proposed its claim
	claimedAt time.Duration // when this member proposed its claim
	renewAt   time.Duration // when a running defragmentation must repeat its notice

	// again is the earliest time for the next attempt. backoff is the pause that followed the last failure, or 0 after a
	// success.
	again, backoff time.Duration
}

type defragPhase uint8

const (
	defragIdle     defragPhase = iota
	defragClaiming             // this member has proposed its first notice
	defragClaimed              // that notice has been applied
	defragRunning
)

// defragFacts is the input from which defragPlanner decides.
type defragFacts struct {
	total, used int64 // the file's size, and the bytes that are in use or about to be written
	compacted   proto.Revision
	// settling is true if the sizes are about to change, because a compaction or another defragmentation is under way.
	settling bool
	noSpace  bool // some member has a NOSPACE alarm
	notices  uint64
	// rank is this member's index in the member list, and members is the length of that list.
	rank, members int
	// diskFree returns the free space on the database's disk.
	diskFree func() int64
}

// defragStep is the action that defragPlanner asks the caretaker actor to take.
type defragStep uint8

const (
	defragNothing defragStep = iota
	defragClaim              // propose a notice, and pass the result to defragPlanner.claimed
	defragStart              // defragment, and pass the result to defragPlanner.finished
	defragRenew              // propose another notice, because the defragmentation is still running
	defragNoDisk             // report that the disk has no space for a defragmentation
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

// nextStep records the current facts, and returns what the caretaker has to do now.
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
		// This member's claim, a raft entry (notice) that announces its defragmentation, has been applied. Give up if another
		// member's notice was applied too, or if defragmenting is no longer worthwhile. Also give up if the claim took long
		// to be applied, because the other members may have stopped waiting for this member.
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

// observe records the bytes in use and the count of applied defragmentation notices, and starts a new cycle when the
// current cycle has ended. A cycle is a period for which the peak of the bytes in use is kept. It normally ends with a
// compaction. It lasts at least defragCycleMin, so compactions in quick succession count as one. It lasts at most
// defragCycleMax, so a store that is never compacted has cycles too.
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

// peak returns the highest number of bytes in use during the current cycle and the remembered cycles before it.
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

// diskNeeded returns the free disk space that is needed to defragment a database with used bytes in use. The amount
// covers the copy, the copy's growth while it is being made, and the WAL.
func diskNeeded(used int64) int64 { return used + used/4 + dbfile.HeadroomBytes }

// claimed records the result of the step defragClaim. applied is true if the proposed notice was applied.
func (p *defragPlanner) claimed(now time.Duration, applied bool) {
	p.phase, p.noticedAt = defragIdle, now
	if applied {
		p.phase = defragClaimed
	}
}

// finished records the result of the step defragStart, and sets the pause before the next attempt.
func (p *defragPlanner) finished(now time.Duration, ok bool) {
	p.phase, p.backoff = defragIdle, min(max(2*p.backoff, defragPauseMin), defragPauseMax)
	if ok {
		p.backoff = 0
	}
	p.again = now + max(p.backoff, defragPauseMin)
}
