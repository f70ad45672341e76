package member

import (
	"errors"
	"slices"
	"time"

	"troupe/proto"
)

const (
	// keepPause is the pause after a failed attempt to store a finding.
	keepPause = 5 * time.Second
	// keepWaitMax is how long a stop waits for a finding to be stored.
	keepWaitMax = 5 * time.Second
)

// onFinding counts and stores a fault that a running member has found in its files. The finding's kind then decides
// whether the member goes on, only votes, or stops.
func (c *core) onFinding(m reported) {
	c.emit(count{m.Finding})
	c.unkept = append(slices.DeleteFunc(c.unkept, func(f proto.Finding) bool { return f.Kind == m.Kind }), m.Finding)
	c.keepNext()
	cause := m.cause
	if cause == nil {
		cause = errors.New(m.Reason)
	}
	switch m.Kind {
	case proto.DatabaseDamaged, proto.FileUnreadable:
		c.loseDatabase(cause)
	case proto.WALDamaged, proto.OtherTimeline:
		c.dispatch(leave{cause: cause, atOnce: true})
	case proto.RolledBack, proto.BehindBackup, proto.Removed:
		c.dispatch(leave{cause: cause})
	case proto.DiskCopyDamaged, proto.SegmentDamaged, proto.ChecksumsMissing:
		// These faults affect no data that the member needs, so it keeps serving.
	}
}

func (c *core) keepNext() {
	if len(c.unkept) > 0 && !c.running[keep] && c.state != Stopped {
		c.running[keep] = true
		c.emit(run{task: keep, finding: c.unkept[0]})
	}
}

// keepFindings handles the messages about reporting and storing findings, in any state. It returns false for any other
// message.
func (c *core) keepFindings(m message) bool {
	switch m := m.(type) {
	case reported:
		c.onFinding(m)
		return true
	case due:
		if m.timer != (timer{taskTimer, keep}) {
			return false
		}
		if c.stop.awaitsKeep {
			c.enterOnce(Stopped)
		}
		c.keepNext()
		return true
	case ended:
		if m.task != keep {
			return false
		}
		c.endKeep(m)
		return true
	}
	return false
}

func (c *core) endKeep(m ended) {
	if m.err != nil {
		c.emit(note{noteUnkept, m.err})
		c.emit(arm{timer{taskTimer, keep}, keepPause})
	} else {
		c.unkept = slices.DeleteFunc(c.unkept, func(f proto.Finding) bool { return f == m.finding })
		c.keepNext()
	}
	if c.stop.awaitsKeep && !c.running[keep] {
		c.enterOnce(Stopped)
	}
}

// finishStop enters Stopped. If a finding, the record of a fault in the files, has not been stored yet, finishStop
// first tries once more to store it, and waits for up to keepWaitMax, because the next start may not detect the fault
// again.
func (c *core) finishStop() {
	c.keepNext()
	if !c.running[keep] {
		c.enter(Stopped)
		return
	}
	c.stop.awaitsKeep = true
	c.emit(arm{timer{taskTimer, keep}, keepWaitMax})
}
