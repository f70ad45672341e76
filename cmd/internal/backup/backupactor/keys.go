package backupactor

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto/backuphealth"
)

var errUnencrypted = withCause(backuphealth.Keys, errors.New("this member has no --backup-encrypt-to and writes "+
	"nothing: give it the backup's public keys, or, to turn encryption off, give all members a new --backup-url"))

// encrypted reports whether a segment's writer encrypts. An empty segment of version 0.2 does not tell.
func encrypted(h *continuous.Header) bool { return len(h.Keys) > 0 || h.Payload.Encrypted }

// hasOwnKeys reports whether an object's writer had the same keys as this member.
func (c *core) hasOwnKeys(h *continuous.Header) bool { return slices.Equal(h.Keys, c.keys.ids) }

// opens reports whether each of the member's keys opens an object. One key of several may be all that is left.
func (c *core) opens(h *continuous.Header) bool {
	if len(c.keys.ids) == 0 {
		return !encrypted(h)
	}
	return !slices.ContainsFunc(c.keys.ids, func(key string) bool { return !slices.Contains(h.Keys, key) })
}

// readable reports whether the member's keys open a base, which may be nil, and the segments from there to a head.
func (c *core) readable(base, head *continuous.Header) bool {
	if base == nil || !c.opens(base) {
		return false
	}
	run := head.Segment.Run
	return head.Segment.Number <= base.Base.Segment || c.opens(head) && (run == nil || run.KeysAfter <= base.Base.Segment)
}

// keysAfter returns RunHeader.KeysAfter for the next segment.
func (c *core) keysAfter() uint64 {
	switch head := c.chain.head; {
	case !c.hasOwnKeys(head):
		return head.Segment.Number
	case head.Segment.Run != nil:
		return head.Segment.Run.KeysAfter
	}
	return 0
}

// keysError says that another member writes the chain with other keys. This one then takes no base, or the two would
// take them in turn.
func (c *core) keysError() error {
	h := c.last.head
	if h == nil || c.state != standby || h.Segment.Run == nil || h.Segment.Final || c.hasOwnKeys(h) ||
		c.awaitsWriterKeys(h) {
		return nil
	}
	return withCause(backuphealth.Keys, fmt.Errorf("the keys differ: member %s writes the backup with %v, and this "+
		"member has %v; give all members the same --backup-encrypt-to", h.Member, h.Keys, c.keys.ids))
}

// replacesPlainWriter reports whether this member encrypts and the writer does not. It then takes over at once, and the
// other member stops writing for good.
func (c *core) replacesPlainWriter() bool {
	return len(c.keys.ids) > 0 && c.chain.head.Segment.Run != nil && !encrypted(c.chain.head)
}

// refusePlaintext ends the round of a member without keys that has met an encrypted chain that may hold its data.
func (c *core) refusePlaintext(chain string) {
	c.search.refusal = fmt.Errorf("chain %s is encrypted, but %w", chain, errUnencrypted)
	c.search.refusedUntil = c.now.Add(c.cfg.refusalPause())
	c.search.metPlaintext, c.search.headStartUntil = false, time.Time{}
	c.forgetChain()
	c.forgetRestorable()
	c.endRound(c.search.refusal)
}

// waitsForEncryptedChain ends the round of a member without keys that is about to begin its cluster's only chain.
//
// If m1 and m2 have --backup-encrypt-to and m3 lacks it by mistake, m3 must not store the data in plaintext. It refuses
// once it sees an encrypted chain, but an empty store has none. So m3 gives the others a head start. That is not needed
// once all members have published their settings, because m3 would then be using their keys.
func (c *core) waitsForEncryptedChain() bool {
	s := &c.search
	if len(c.keys.ids) > 0 || c.alone || s.metPlaintext || c.policy.AllPublished {
		return false
	}
	if s.headStartUntil.IsZero() {
		// A writer needs two flushes to notice that its chain is gone, and to begin another.
		wait := 3 * c.cfg.FlushInterval
		if c.cfg.Bootstrap != "" && c.last.err == nil { // the others have just become ready too
			wait = min(c.cfg.FlushInterval, headStartMax)
		}
		s.headStartUntil = c.now.Add(wait)
	}
	if !c.now.Before(s.headStartUntil) {
		return false
	}
	c.emit(arm{searchTimer, s.headStartUntil.Sub(c.now)})
	c.endRound(nil)
	return true
}
