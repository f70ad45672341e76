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

// newBase is a base that is being taken: it copies the database, uploads the parts, waits for the chain, and uploads
// the object that completes it.
type newBase struct {
	id string
	// header is that of the last object, as far as the parts are stored.
	header continuous.Header
	// began is the start, and progressed the end of the last job.
	began, progressed time.Time
	// copying is set until the last part is stored, and holdsCopy while the shell has a snapshot to release.
	copying, holdsCopy bool
	// givenUp is why the core has cancelled the running job.
	givenUp error
	// saved is the last object once that is stored.
	saved *continuous.Header
}

func (c *core) beginBase() {
	c.maintenance.base = &newBase{began: c.now, progressed: c.now, copying: true}
	c.emit(arm{copyTimer, snapshotactor.CheckInterval})
	c.runMaintenance(copyDatabase{c.now.Add(c.wallOffset)})
}

// checkCopy gives up a base that stalls, or whose copy takes the space that the member needs.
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

// releaseCopy ends the part of a base that needs the copy of the database.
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

// completeBase uploads the last object of a base, once the chain has reached the base's index.
//
// For example, the base holds entry 120, and the chain ends with 100. A copy of this cluster that was made at entry 110
// could still continue the chain with its own 111 to 130. A restore would then replay the copy's 121 to 130 onto this
// cluster's database. Once the chain holds this cluster's 120, the copy's WAL no longer matches it.
func (c *core) completeBase() bool {
	pass, head := c.maintenance, c.last.head
	if pass.running != nil || head == nil || head.Segment.Last < pass.base.header.Base.At.Index {
		return false
	}
	c.emit(disarm{chainTimer})
	if head.Segment.Run != nil { // a count from before this head may be ahead of its writer's
		pass.base.header.Base.ElapsedMillis = max(1, c.elapsed().Milliseconds())
	}
	pass.head = head
	c.runMaintenance(uploadBase{header: pass.base.header, keys: c.keys})
	return true
}

// checkChainWait gives up a base that waits for the chain: a full store takes no segment until it is pruned.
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
		// The last object may still arrive, and would be a fault without its parts. Pruning deletes them if it does not.
		c.seen.age(unanswered+b.id, c.now)
		c.schedule.lateUntil = c.now.Add(lateArrivalMax)
		c.schedule.nextPrune = time.Time{} // the parts may have filled the store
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

// verifyBase counts a base only if the store holds it whole, and has the segments that follow. fault is why the chain's
// end cannot be restored.
func (c *core) verifyBase(fault error) {
	pass, b, own := c.maintenance, c.maintenance.base, c.last.head.Segment.Number
	isNewBase := func(h *continuous.Header) bool { return h.Checksum == b.saved.Checksum }
	switch {
	case !slices.ContainsFunc(pass.chain.Bases, isNewBase):
		c.failBase(errBaseLost)
	case fault != nil && (pass.writing && pass.chain.Head.Segment.Number > own ||
		len(pass.chain.Spans) > 0 && pass.chain.Spans[0].Last >= own):
		c.giveUpChain(fault) // it lies ahead of the member, where no base gets past it
	case fault != nil && len(pass.chain.Spans) > 0 && !c.schedule.keptPartial:
		c.schedule.keptPartial = true // it restores at least its own moment, but retries must not fill the store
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
	if pass.base.id == "" { // nothing is stored
		c.prune()
		return
	}
	c.runMaintenance(discardBase{pass.head.Chain(), pass.base.id})
}
