package walactor

import (
	"troupe/proto"
)

// Retain tells the wal actor which segments are still needed, even beyond Config.SegmentsKept. The raft actor sends it
// for the followers that are behind, and the Tail for the continuous backup. Neither gets a response. The zero value
// retains no segment.
type Retain struct {
	// Tail is true if the message comes from the Tail. The wal actor stores the Tail's request and raft's request
	// separately, and keeps the segments for both.
	Tail bool
	// After is the index after which entries are needed.
	After proto.Index
	// Bytes bounds the total size of the retained segments, not counting the segment that is being written.
	Bytes int64
	// DatabaseBytes is disk space that retained segments must leave free, because a defragmentation or a snapshot may
	// need that much.
	DatabaseBytes int64
}

func (Retain) walMessage() {}

// onRetain stores a Retain request, and begins to delete surplus segments. If the purge timer is running, the
// deletions are left to the timer.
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

// purgeReleased deletes segments after a snapshot. released is the number of segments that the snapshot has made
// unnecessary for a start. Normally purgeReleased deletes one segment, and the purge timer deletes the rest. If the
// timer is still running from an earlier purge, it deletes at once all segments that need not be kept. But there can be
// many of those if segments have been kept for a Retain request. In that case it deletes only as many as the snapshot
// has made unnecessary, unless the disk is short of space.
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

// purgeSegments deletes up to n segments that neither a start, nor Config.SegmentsKept, nor a Retain request needs. If
// the disk is short of space it may delete more, but never a segment that a start needs. It leaves the rest to a timer,
// because each deletion delays appends. The timer also runs while segments are kept for a Retain request, so that those
// are deleted soon after the disk runs short of space. With a negative Config.SegmentsKept, nothing is deleted.
func (a *walActor) purgeSegments(n int) {
	log, configured := a.cfg.Log, a.cfg.SegmentsKept
	if configured < 0 {
		return
	}
	if len(a.deleted) > 0 && a.shortOfSpace() {
		a.freeDeleted() // do this first, so that no retained segment is deleted for space that these still hold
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

// segmentsShort returns how many segments must be deleted so that the disk has the free space that retained segments
// must leave.
func (a *walActor) segmentsShort() int {
	size := a.cfg.Log.SegmentBytes()
	missing := a.freeBytesMin() - a.cfg.Disk.FreeBytes(a.cfg.Log.Dir())
	return int((max(0, missing, a.shareShortBytes()) + size - 1) / size)
}

// freeBytesMin returns the free space that retained and deleted segments must leave.
func (a *walActor) freeBytesMin() int64 {
	return max(a.retain.DatabaseBytes, a.tail.DatabaseBytes) + freeSegmentsMin*a.cfg.Log.SegmentBytes()
}

// shareShortBytes returns how many bytes of retained segments must be deleted to make Config.AvailablePercent of the
// file system available. Retained segments are those beyond Config.SegmentsKept that are kept for followers or for the
// continuous backup. If other files have filled the file system, deleting all retained segments would gain next to
// nothing. So retained segments may always use retainedPercentMin percent of the space that would be available without
// them.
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
