package backupactor

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/snapshotactor"
	"troupe/proto/backuphealth"
)

var (
	errBaseLost    = withCause(backuphealth.Lost, errors.New("the store does not hold all that it has accepted"))
	errChainBehind = fmt.Errorf("the chain has not reached the base's last entry within %v", maintenanceInterval)
)

// newBase is the state of a base backup that is being taken. The member copies the database, uploads the copy in parts,
// and waits until the chain's segments have reached the copy's raft index. It then uploads a last object, which marks
// the base backup as complete.
type newBase struct {
	id string
	// header is the header for the base backup's last object. It is updated after each uploaded part.
	header continuous.Header
	// began is when the base backup was started, and progressed is when its last job ended.
	began, progressed time.Time
	// copying is set until the last part is stored. holdsCopy is set while the shell has a database snapshot open,
	// which the core must release.
	copying, holdsCopy bool
	// givenUp is the reason why checkCopy has cancelled the base backup's running job, or nil.
	givenUp error
	// saved is the header of the base backup's last object. It is nil until that object is stored.
	saved *continuous.Header
}

func (c *core) beginBase() {
	c.maintenance.base = &newBase{began: c.now, progressed: c.now, copying: true}
	c.emit(arm{copyTimer, snapshotactor.CheckInterval})
	c.runMaintenance(copyDatabase{c.now.Add(c.wallOffset)})
}

// checkCopy cancels a base backup that has stalled, or whose copy of the database occupies space on a full disk.
func (c *core) checkCopy() {
	pass := c.maintenance
	if pass == nil || pass.base == nil || !pass.base.copying {
		return
	}
	err := snapshotactor.AbortReason(c.diskFull, c.now.Sub(pass.base.progressed))
	if err == nil {
		c.emit(arm{copyTimer, snapshotactor.CheckInterval})
		return
	}
	if c.diskFull {
		err = withCause(backuphealth.Disk, err)
	}
	pass.base.givenUp = err
	c.emit(cancel{pass.running, err})
	c.releaseCopy()
}

// releaseCopy ends the copying phase of the current base backup, if there is one. It stops copyTimer, and has the
// database snapshot closed.
func (c *core) releaseCopy() {
	b := c.maintenance.base
	if b == nil {
		return
	}
	if b.copying {
		c.emit(disarm{copyTimer})
	}
	if b.holdsCopy {
		c.emit(releaseCopy{})
	}
	b.copying, b.holdsCopy = false, false
}

func (c *core) onCopied(m databaseCopied) {
	head, b := c.maintenance.head, c.maintenance.base
	if err := cmp.Or(b.givenUp, m.err); err != nil {
		c.failBase(withCause(backuphealth.Source, err))
		return
	}
	b.id = m.id
	b.header = continuous.Header{Name: continuous.BaseName(head.Chain(), b.id), Series: head.Series,
		Member: c.cfg.Member.String(),
		Base: &continuous.Base{At: c.times.present().wall(m.at), Bytes: m.bytes, Segment: head.Segment.Number,
			SegmentChecksum: head.Checksum, LogBytes: head.Segment.LogBytes, LeaseTTLMin: c.cfg.LeaseTTLMin,
			Requested: c.maintenance.requests > 0}}
	c.uploadNextPart()
}

func (c *core) uploadNextPart() {
	b := c.maintenance.base
	h := &b.header
	b.progressed = c.now
	if offset := int64(h.Base.Parts) * continuous.ObjectBytes; offset < h.Base.Bytes {
		part := continuous.Header{Name: continuous.PartName(h.Chain(), b.id, h.Base.Parts+1), Series: h.Series,
			Member:   h.Member,
			Previous: h.Previous}
		c.runMaintenance(uploadBase{part, offset, min(continuous.ObjectBytes, h.Base.Bytes-offset), c.keys})
		return
	}
	c.releaseCopy()
	if c.completeBase() {
		return
	}
	c.emit(arm{chainTimer, maintenanceInterval})
	if c.last.err == nil {
		c.beginRound()
	}
}

// completeBase starts the upload of a base backup's last object, and reports whether it did. It does nothing while
// another maintenance job runs, or before the chain's segments have reached the base backup's raft index.
//
// Completing the base backup earlier could mix two clusters in a restore. For example, the base backup includes entry
// 120, and the chain ends with entry 100. A clone of this cluster that was made at entry 110 could still continue the
// chain with its own entries 111 to 130. A restore would then replay the clone's entries 121 to 130 onto this cluster's
// database. Once the chain holds this cluster's entry 120, the clone's WAL no longer matches the chain.
func (c *core) completeBase() bool {
	pass, head := c.maintenance, c.last.head
	if pass.running != nil || head == nil || head.Segment.Last < pass.base.header.Base.At.Index {
		return false
	}
	c.emit(disarm{chainTimer})
	if head.Segment.Run != nil {
		// Record the chain's elapsed time, which is how long members have been writing it, as of the base backup's
		// completion. A value from when the database was copied could be ahead of the count of the member that wrote the
		// chain's last segment.
		pass.base.header.Base.ElapsedMillis = max(1, c.elapsed().Milliseconds())
	}
	pass.head = head
	c.runMaintenance(uploadBase{header: pass.base.header, keys: c.keys})
	return true
}

// checkChainWait fails a base backup that is still waiting for the chain to reach its index when chainTimer fires. The
// wait might never end: a full object store accepts no segment until it is pruned, and pruning comes after the base
// backup.
func (c *core) checkChainWait() {
	if pass := c.maintenance; pass != nil && pass.running == nil {
		c.failBase(errChainBehind)
	}
}

func (c *core) onBaseUploaded(m baseUploaded) {
	pass, b := c.maintenance, c.maintenance.base
	if m.stored > 0 {
		c.emit(count{writtenBytes: m.stored})
	}
	switch err := cmp.Or(b.givenUp, m.err); {
	case err != nil && b.givenUp == nil && !b.copying && !continuous.Unusable(err):
		// The upload of the last object, which marks the base backup as complete, has failed, but the request may still take
		// effect. A completed base backup without its parts would count as corruption, so the parts stay for now. Pruning
		// deletes them if the last object has not arrived after lateArrivalMax.
		c.seen.age(unanswered+b.id, c.now)
		c.schedule.lateUntil = c.now.Add(lateArrivalMax)
		c.schedule.nextPrune = time.Time{} // allow pruning at once, because the parts may have filled the object store
		pass.fail("take a base", err)
		c.prune()
	case err != nil:
		c.failBase(err)
	case m.header.Base == nil:
		b.header.Base.Parts++
		b.header.Previous = m.header.Checksum
		c.uploadNextPart()
	default:
		b.saved = m.header
		c.runMaintenance(checkChain{pass.head, c.chainsToList()})
	}
}

// verifyBase decides from a new listing of the chain whether the uploaded base backup has succeeded. It has succeeded
// only if the object store holds all of its objects, and the segments that follow it. fault is the reason why the end
// of the chain cannot be restored, or nil.
func (c *core) verifyBase(fault error) {
	pass, b, own := c.maintenance, c.maintenance.base, c.last.head.Segment.Number
	isNewBase := func(h *continuous.Header) bool { return h.Checksum == b.saved.Checksum }
	switch {
	case !slices.ContainsFunc(pass.chain.Bases, isNewBase):
		c.failBase(errBaseLost)
	case fault != nil && (pass.writing && pass.chain.Head.Segment.Number > own ||
		len(pass.chain.Spans) > 0 && pass.chain.Spans[0].Last >= own):
		// The fault lies beyond this member's position in the chain, so no base backup that it takes can bypass the
		// fault.
		c.giveUpChain(fault)
	case fault != nil && len(pass.chain.Spans) > 0 && !c.schedule.keptPartial:
		// The end of the chain cannot be restored from this base backup. Keep it anyway, because it can restore at least the
		// state that it contains. Later base backups with the same problem are discarded, so that retries do not fill the
		// object store.
		c.schedule.keptPartial = true
		pass.fail("take a base", fault)
		c.prune()
	case fault != nil:
		c.failBase(fault)
	default:
		c.schedule.dueSince, c.schedule.keptPartial = time.Time{}, false
		c.emit(note{kind: noteBaseSaved, object: b.saved, took: c.now.Sub(b.began)})
		c.publish()
		c.respond(pass.requests, b.saved, nil)
		c.prune()
	}
}

func (c *core) failBase(err error) {
	pass := c.maintenance
	pass.fail("take a base", err)
	c.releaseCopy()
	if pass.base.id == "" { // no object has been uploaded yet
		c.prune()
		return
	}
	c.runMaintenance(discardBase{pass.head.Chain(), pass.base.id})
}
