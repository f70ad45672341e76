package backupactor

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto/backuphealth"
)

// search is the state with which a member searches the object store for the chain that holds its timeline.
type search struct {
	// owner is the name prefix of the chains that the member may continue. It is the cluster ID, followed by the member
	// ID if the object store has no conditional writes. It is empty until the object store has been probed.
	owner  string
	joined []chainRef
	// broken is a chain in which the member has found a corrupt segment. No restore can replay past that segment, so
	// the member does not join this chain again.
	broken chainRef
	// gap is the reason why the member left its last chain. The first segment of a new chain records it.
	gap string
	// waitingSince is when the member began to wait for another member to continue a chain that this member cannot
	// compare with its WAL. The wait begins again whenever the member's own last chain gets a new last segment.
	// waitedFor is the checksum of that segment.
	waitingSince time.Time
	waitedFor    string

	// refusal is the error of a member without encryption keys that has found an encrypted chain. Until refusedUntil,
	// each round fails with this error, and does not search again.
	refusal      error
	refusedUntil time.Time
	// metPlaintext is set once a member without encryption keys has found a plaintext chain of its cluster, and is cleared
	// when it finds an encrypted chain. While the flag is unset, such a member may have to wait until headStartUntil
	// before it begins a chain, so that members with keys can begin an encrypted one; see waitsForEncryptedChain.
	metPlaintext   bool
	headStartUntil time.Time

	// untried has the numbers of the chains that this round has yet to compare with the WAL, newest first. unused is
	// the number that a new chain would get.
	untried []int
	unused  int
	// undecided is set if this round has found a chain that it cannot compare with the WAL, and that may therefore hold
	// the member's timeline.
	undecided bool
	// encryptedForeign names an encrypted chain of another cluster, from which this cluster may have been restored. It
	// is set only on a member without encryption keys. That member may still join a plaintext chain of its own
	// timeline, but must not begin a new one.
	encryptedForeign string
}

// searching handles a round's messages in the state searching. The round joins the newest chain that holds the member's
// timeline, or begins a new chain.
func (c *core) searching(m message) {
	switch m := m.(type) {
	case roundBegan:
		switch {
		case c.search.owner == "":
			c.emit(run{probe{}})
		case c.now.Before(c.search.refusedUntil):
			c.endRound(c.search.refusal)
		default:
			c.emit(run{listChains{}})
		}
	case otherChainsRead:
		switch {
		case m.err != nil:
			c.endRound(m.err)
		case m.encrypted != "":
			c.refusePlaintext(m.encrypted)
		default:
			c.search.encryptedForeign = m.encryptedForeign
			c.search.metPlaintext = c.search.metPlaintext || len(m.heads) > 0
			c.tryNextChain()
		}
	case probed:
		c.onProbed(m)
	case chainsListed:
		c.onListed(m)
	case headRead:
		c.onHeadRead(m)
	case compared:
		c.onChainCompared(m)
	case proposed:
		c.beginChain(m)
	case segmentBuilt:
		if m.err == nil && m.object.Header.Segment.Anchor.Index == 0 {
			m.err = errors.New("begin a chain: the WAL holds no request")
		}
		c.upload(m, true)
	}
}

// onProbed handles the result of the job probe, and decides whether this member shares chains with the other members.
// Sharing requires an object store with conditional writes, which let only one member create each segment.
func (c *core) onProbed(m probed) {
	c.search.joined = m.joined
	c.past.memory = m.memory
	if m.err != nil {
		c.endRound(m.err)
		return
	}
	c.search.owner = c.cfg.Cluster.String()
	c.bootstrap = cmp.Or(c.bootstrap, m.bootstrap)
	if !m.exclusive {
		c.stopSharing()
	}
	c.emit(run{listChains{}})
}

// stopSharing makes the member write its own chains, whose names include its member ID, until its next start.
func (c *core) stopSharing() {
	c.search.owner += "-" + c.cfg.Member.String()
	c.emit(note{kind: noteNotExclusive})
}

func (c *core) onListed(m chainsListed) {
	if m.err != nil {
		c.search.headStartUntil = time.Time{}
		c.endRound(m.err)
		return
	}
	s := &c.search
	s.untried, s.unused, s.undecided, s.encryptedForeign = nil, 1, false, ""
	for _, name := range m.names {
		if owner, number := continuous.ParseChainName(name); owner == s.owner {
			s.untried, s.unused = append(s.untried, number), max(s.unused, number+1)
		}
	}
	for _, l := range s.joined {
		// Never reuse the number of a joined chain, even if it is missing: the volume that holds it may be mounted
		// again.
		if owner, number := continuous.ParseChainName(l.chain); owner == s.owner {
			s.unused = max(s.unused, number+1)
		}
	}
	if n := len(s.joined); n > 0 && !slices.Contains(m.names, s.joined[n-1].chain) {
		c.forgetRestorable()
		if s.gap == "" {
			s.gap = "chain " + s.joined[n-1].chain + " is missing"
			c.emit(note{kind: noteLost, chain: s.joined[n-1].chain})
		}
	}
	slices.Sort(s.untried)
	slices.Reverse(s.untried)
	s.untried = s.untried[:min(len(s.untried), chainsMax)]
	if len(c.keys.ids) == 0 && len(m.names) > 0 {
		c.emit(run{readOtherChains{maybeRestored: c.bootstrap != continuous.Empty && len(s.joined) == 0, keyless: true}})
		return
	}
	c.tryNextChain()
}

// tryNextChain reads the last segment of the next older chain. If no chain is left to try, the member begins a new
// chain. A member without encryption keys may wait or refuse instead, so that it does not store an encrypted cluster's
// data in plaintext.
//
// If some chain could not be compared with the WAL, the member first waits for takeoverTimeout. In that time, another
// member that still has the missing entries may continue the chain, or upload a segment that this member can compare.
func (c *core) tryNextChain() {
	s := &c.search
	if len(s.untried) > 0 {
		c.emit(run{readHead{continuous.ChainName(s.owner, s.untried[0])}})
		s.untried = s.untried[1:]
		return
	}
	if s.undecided && s.waitingSince.IsZero() {
		s.waitingSince = c.now
	}
	if s.undecided && c.now.Sub(s.waitingSince) < c.cfg.takeoverTimeout() {
		c.endRound(nil)
		return
	}
	if s.encryptedForeign != "" {
		c.refusePlaintext(s.encryptedForeign)
	} else if !c.waitsForEncryptedChain() {
		// A new chain begins with a request that changes nothing. Other members recognize the chain by finding that
		// request in their WAL.
		c.emit(run{propose{}})
	}
}

func (c *core) onHeadRead(m headRead) {
	switch {
	case m.head == nil && m.err == nil || errors.Is(m.err, continuous.ErrMissing):
		// The chain has no readable last segment for now. Another member may have created the chain's directory and be
		// about to add the first segment, or may have pruned the segment that was being read.
		c.search.undecided = true
		c.tryNextChain()
	case continuous.Unusable(m.err) || m.head != nil && c.search.broken == refOf(m.head):
		c.tryNextChain()
	case m.err != nil:
		c.endRound(m.err)
	case len(c.keys.ids) == 0 && encrypted(m.head):
		c.refusePlaintext(m.head.Chain())
	default:
		if _, known := c.origins[m.head.Series]; !known {
			c.origins[m.head.Series] = m.origin
		}
		c.compare(m.head)
	}
}

func (c *core) onChainCompared(m compared) {
	s, h := &c.search, c.round.candidate
	switch m.walMatch {
	case ours:
		c.join(h)
		return
	case unconfirmed:
		c.endRound(withCause(backuphealth.Source, m.err))
		return
	case foreign:
		if s.wasLastIn(h) {
			// The member's own last chain does not match its WAL. So the data directory was rolled back or copied, and
			// the member is now on another timeline.
			c.emit(note{kind: noteDiverged, chain: h.Chain()})
			s.joined = nil
			c.past.memory = memory{Backup: c.past.Backup, Server: c.past.Server}
			c.saveMemory()
			c.bootstrap = continuous.Diverged
			c.headClock = headClock{}
			c.recordOrigin()
		}
	case notRetained:
		s.undecided = true
		if s.wasLastIn(h) && s.waitedFor != h.Checksum {
			s.waitingSince, s.waitedFor = c.now, h.Checksum
			s.gap = fmt.Sprintf("the WAL no longer reaches back to entry %d", h.Segment.Last)
		}
	}
	c.tryNextChain()
}

// wasLastIn reports whether segment h belongs to the chain that the member joined last.
func (s *search) wasLastIn(h *continuous.Header) bool {
	return len(s.joined) > 0 && s.joined[len(s.joined)-1] == refOf(h)
}

// beginChain builds the first segment of a new chain. If the member has joined a chain before, the new chain gets the
// series ID of the last such chain.
func (c *core) beginChain(m proposed) {
	if m.err != nil {
		c.endRound(withCause(backuphealth.Source, fmt.Errorf("begin a chain: %w", m.err)))
		return
	}
	if c.keysOutdated() {
		c.repeatRound()
		return
	}
	c.times.confirm(m.before.Time, m.after)
	s, p := &c.search, c.times.present()
	end := p.wall(m.after)
	h := continuous.Header{Name: continuous.SegmentName(continuous.ChainName(s.owner, s.unused), 1),
		Member: c.cfg.Member.String(),
		Segment: &continuous.Segment{Number: 1, After: m.before.Index, Last: m.before.Index, End: p.wall(m.before),
			Run: c.firstRun(p, end)}}
	if n := len(s.joined); n > 0 {
		h.Series = s.joined[n-1].series
		h.Segment.Gap = fmt.Sprintf("%.500s", cmp.Or(s.gap, "chain "+s.joined[n-1].chain+" is missing or damaged"))
	}
	h.Segment.Origin, c.drafted = c.firstOrigin(h.Series, end), p
	c.emit(run{buildSegment{draft{header: h, marks: []continuous.RestorePoint{end}}, c.keys}})
}

// join makes the chain of segment h the member's chain, with h as its head. The round ends once the chain list in the
// data directory includes the chain.
func (c *core) join(h *continuous.Header) {
	s := &c.search
	c.advance(h)
	c.adoptOrigin(h.Series)
	c.scheduleOtherChains(c.cfg.FlushInterval)
	s.gap, s.waitingSince, s.waitedFor = "", time.Time{}, ""
	s.metPlaintext = len(c.keys.ids) == 0
	c.emit(note{kind: noteJoined, object: h})
	if s.wasLastIn(h) {
		c.repeatRound()
		return
	}
	if h.Segment.Gap != "" && c.nextState() == writing {
		c.emit(count{gaps: 1})
		c.emit(note{kind: noteGap, reason: h.Segment.Gap})
	}
	kept := slices.DeleteFunc(slices.Clone(s.joined), func(old chainRef) bool { return old.chain == h.Chain() })
	s.joined = append(kept[max(0, len(kept)+1-chainsMax):], refOf(h))
	c.emit(run{saveChainList{s.joined}})
}

// leave abandons the member's chain, and begins another round at once. That round searches for a chain, and may find
// the same chain again.
func (c *core) leave(reason string) {
	c.emit(note{kind: noteLeft, chain: c.chain.head.Chain(), reason: reason})
	c.search.gap = reason
	c.forgetChain()
	c.repeatRound()
}

// lose abandons the member's chain because objects that the member had seen are missing or changed in the object store.
// Unlike leave, it ends the current round of backup work with an error, so the search for a chain normally waits for
// the next flush interval.
func (c *core) lose(err error) {
	c.emit(note{kind: noteLost, chain: c.chain.head.Chain(), err: err})
	c.search.gap = err.Error()
	c.rememberHead()
	c.forgetChain()
	c.forgetRestorable()
	c.endRound(err)
}

// forgetChain cancels the maintenance pass and resets all state about the member's chain, so that nothing is pruned or
// reported from outdated information.
func (c *core) forgetChain() {
	c.abandonMaintenance(errChainLeft)
	c.chain, c.built, c.schedule = position{}, builtSegment{}, schedule{nextPrune: c.schedule.nextPrune}
}
