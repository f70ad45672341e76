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

// encrypted reports whether the member that wrote an object uses encryption. For an empty segment from version 0.2 it
// always returns false, because such a segment does not record that.
func encrypted(h *continuous.Header) bool { return len(h.Keys) > 0 || h.Payload.Encrypted }

// hasOwnKeys reports whether the member that wrote an object used exactly the encryption keys that this member uses.
func (c *core) hasOwnKeys(h *continuous.Header) bool { return slices.Equal(h.Keys, c.keys.ids) }

// opens reports whether an object is encrypted to every one of this member's keys. All keys are required, because only
// one of the private keys may be left when a restore is needed. If the member has no keys, opens reports whether the
// object is plaintext.
func (c *core) opens(h *continuous.Header) bool {
	if len(c.keys.ids) == 0 {
		return !encrypted(h)
	}
	return !slices.ContainsFunc(c.keys.ids, func(key string) bool { return !slices.Contains(h.Keys, key) })
}

// readable reports whether each of the member's keys can decrypt the base backup base, and all segments from there up
// to head. It returns false if base is nil.
func (c *core) readable(base, head *continuous.Header) bool {
	if base == nil || !c.opens(base) {
		return false
	}
	run := head.Segment.Run
	return head.Segment.Number <= base.Base.Segment || c.opens(head) && (run == nil || run.KeysAfter <= base.Base.Segment)
}

// keysAfter returns RunHeader.KeysAfter for the next segment: the number of the last segment that was written with
// other encryption keys, or 0.
func (c *core) keysAfter() uint64 {
	switch head := c.chain.head; {
	case !c.hasOwnKeys(head):
		return head.Segment.Number
	case head.Segment.Run != nil:
		return head.Segment.Run.KeysAfter
	}
	return 0
}

// keysError returns an error if this member is a standby, and the member that writes the backup uses other encryption
// keys. This member then takes no base backup. Otherwise each of the two members would keep taking a new base backup
// with its own keys. There is no error if the writer has stopped, if it runs version 0.2, which records no keys, or if
// the difference is temporary (see awaitsWriterKeys).
func (c *core) keysError() error {
	h := c.last.head
	if h == nil || c.state != standby || h.Segment.Run == nil || h.Segment.Final || c.hasOwnKeys(h) ||
		c.awaitsWriterKeys(h) {
		return nil
	}
	return withCause(backuphealth.Keys, fmt.Errorf("the keys differ: member %s writes the backup with %v, and this "+
		"member has %v; give all members the same --backup-encrypt-to", h.Member, h.Keys, c.keys.ids))
}

// replacesPlainWriter reports whether this member has encryption keys, while the chain's writer writes plaintext. This
// member then takes over without the usual takeoverDelay. The other member stops writing for good, because it never
// adds plaintext to an encrypted chain.
func (c *core) replacesPlainWriter() bool {
	return len(c.keys.ids) > 0 && c.chain.head.Segment.Run != nil && !encrypted(c.chain.head)
}

// refusePlaintext is called when a member without encryption keys finds an encrypted chain that may hold its cluster's
// data. The member must not store that data in plaintext. So it leaves its current chain, and ends the current round of
// backup work with an error. It does not search for a chain again for refusalPause, unless it gets keys in that time.
func (c *core) refusePlaintext(chain string) {
	c.search.refusal = fmt.Errorf("chain %s is encrypted, but %w", chain, errUnencrypted)
	c.search.refusedUntil = c.now.Add(c.cfg.refusalPause())
	c.search.metPlaintext, c.search.headStartUntil = false, time.Time{}
	c.forgetChain()
	c.forgetRestorable()
	c.endRound(c.search.refusal)
}

// waitsForEncryptedChain delays a member without encryption keys that is about to begin its cluster's only chain. If
// the member must still wait, the function ends the round and returns true.
//
// Suppose that m1 and m2 have --backup-encrypt-to, and m3 lacks the flag by mistake. m3 must not store the data in
// plaintext. It refuses to write once it sees an encrypted chain, but an empty object store has no such chain. So m3
// first gives m1 and m2 time to begin one. The wait is unnecessary once all members have published their settings,
// because m3 would then use the keys of m1 and m2. Nor does m3 wait if it is the only member, or if it has already
// found a plaintext chain of its cluster.
func (c *core) waitsForEncryptedChain() bool {
	s := &c.search
	if len(c.keys.ids) > 0 || c.alone || s.metPlaintext || c.policy.AllPublished {
		return false
	}
	if s.headStartUntil.IsZero() {
		// A writer needs two flushes to notice that its chain is gone, and to begin another.
		wait := 3 * c.cfg.FlushInterval
		if c.cfg.Bootstrap != "" && c.last.err == nil {
			// This is a new cluster, whose other members have just become ready too, so a shorter wait is enough.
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
