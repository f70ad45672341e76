package walactor

import (
	"troupe/proto"
)

// Retain says which segments other members may still need, beyond Config.SegmentsKept. Sent by raft when it changes,
// and not answered. The zero value retains none.
type Retain struct {
	// Tail marks the needs of the Tail, which are kept beside raft's.
	Tail bool
	// After is the index after which entries are needed.
	After proto.Index
	// Bytes bounds the segments before the one that is being written.
	Bytes int64
	// DatabaseBytes is left free on the disk, since a defragmentation or a snapshot may need that much.
	DatabaseBytes int64
}

func (Retain) walMessage() {}

// onRetain leaves the deletions to the timer if it is running.
func (a *walActor) onRetain(m Retain) {
	if m.Tail {
		a.tail = m
	} else {
		a.retain = m
	}
	if !a.purgeScheduled && !a.purgeFailed {
		a.purgeSegments(1)
	}
}

// purgeReleased follows a snapshot that released so many segments. If the timer has not finished since the last one,
// it deletes all surplus segments. Retained ones can be many, so they stay with the timer.
func (a *walActor) purgeReleased(released int) {
	switch {
	case !a.purgeScheduled:
		a.purgeSegments(1)
	case a.retained:
		a.purgeSegments(released)
	default:
		a.purgeSegments(a.cfg.Log.Released())
	}
}

// purgeSegments deletes up to n surplus segments and schedules the next, because each deletion delays appends. The
// timer also runs while segments are retained, so that they go as soon as the disk is short of space.
func (a *walActor) purgeSegments(n int) {
	log, configured := a.cfg.Log, a.cfg.SegmentsKept
	if configured < 0 {
		return
	}
	if len(a.deleted) > 0 && a.shortOfSpace() {
		a.freeDeleted() // first, so that no retained segment goes in their place
	}
	before := log.Segments()
	wanted := max(configured, a.segmentsFor(a.retain), a.segmentsFor(a.tail))
	surplus := func() int { return max(0, min(log.Released(), log.Segments()-configured)) }
	a.retained = surplus() > 0 && (a.retained || wanted > configured)
	keep := max(wanted, before-n)
	switch {
	case a.spares.full():
		keep = 1
	case a.retained:
		keep = max(configured, min(keep, before-a.segmentsShort()))
	}
	if err := log.PurgeWith(keep, a.removeSegment); err != nil {
		a.cfg.Logger.Warn().Err(err).Msg("old segments could not be deleted")
		a.purgeFailed = true
	} else if !a.purgeScheduled && surplus() > 0 {
		a.purgeScheduled = true
		a.after(purgeInterval, walPurge{})
	}
	a.retained = a.retained && surplus() > 0
	a.cfg.Meter.Metrics.retainedBytes.Set(float64(int64(surplus()) * log.SegmentBytes()))
	if log.Segments() < before {
		a.spares.again()
	}
}

// segmentsFor returns how many of the newest segments r asks for.
func (a *walActor) segmentsFor(r Retain) int {
	return min(a.cfg.Log.SegmentsFrom(r.After), int(r.Bytes/a.cfg.Log.SegmentBytes())+1)
}

// segmentsShort returns how many segments must go to restore the free space that retention must leave.
func (a *walActor) segmentsShort() int {
	size := a.cfg.Log.SegmentBytes()
	missing := a.freeBytesMin() - a.cfg.Disk.FreeBytes(a.cfg.Log.Dir())
	return int((max(0, missing, a.shareShortBytes()) + size - 1) / size)
}

// freeBytesMin returns the free space that retained and deleted segments must leave.
func (a *walActor) freeBytesMin() int64 {
	return max(a.retain.DatabaseBytes, a.tail.DatabaseBytes) + freeSegmentsMin*a.cfg.Log.SegmentBytes()
}

// shareShortBytes returns how much must go to make Config.AvailablePercent of the file system available. If something
// else has filled it, deleting everything would gain next to nothing, so retainedPercentMin stays.
func (a *walActor) shareShortBytes() int64 {
	if a.cfg.AvailablePercent == 0 {
		return 0
	}
	log := a.cfg.Log
	usage := a.cfg.Disk.Usage(log.Dir())
	retained := int64(min(log.Released(), log.Segments()-a.cfg.SegmentsKept)) * log.SegmentBytes()
	missing := usage.TotalBytes/100*a.cfg.AvailablePercent - usage.AvailableBytes
	return min(missing, retained-(usage.AvailableBytes+retained)/100*retainedPercentMin)
}
