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

// search is what a member knows while it looks for the chain of its history.
type search struct {
	// owner begins the names of the chains that it may continue. It is empty until the store has been probed.
	owner  string
	joined []chainRef
	// broken is a chain in which it has met a damaged segment. No replay gets past that, so it is not joined again.
	broken chainRef
	// gap says why the member has left its last chain.
	gap string
	// waitingSince is when it began to wait for a chain that it cannot check, or saw its own grow to waitedFor.
	waitingSince time.Time
	waitedFor    string

	// refusal is why a member without keys does not look again before refusedUntil.
	refusal      error
	refusedUntil time.Time
	// metPlaintext is set once such a member has met a chain of its cluster, until it meets an encrypted one. Without it,
	// the member begins no chain before headStartUntil.
	metPlaintext   bool
	headStartUntil time.Time

	// untried are the numbers of the chains that this round has yet to compare, and unused is the number of a new one.
	untried []int
	unused  int
	// undecided is set if this round has met a chain that it cannot check.
	undecided bool
	// encryptedForeign is an encrypted chain from which this cluster may have been restored. The member may then join a
	// plaintext chain of its history, but begins none.
	encryptedForeign string
}

// searching continues the newest chain that holds the member's history, or begins one.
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

// onProbed decides whether members share a chain. That takes a store that lets only one of them create a segment.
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

// stopSharing gives the member chains of its own, until its next start.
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
	for _, l := range s.joined { // the store that holds them may come back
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

// tryNextChain looks at the next older chain. After the oldest, the member begins one, unless it has reason to wait:
// another member may have the entries that it lacks, or archive one that it can compare.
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
		c.emit(run{propose{}}) // members recognize the chain by this request
	}
}

func (c *core) onHeadRead(m headRead) {
	switch {
	case m.head == nil && m.err == nil || errors.Is(m.err, continuous.ErrMissing):
		// Another member may have made the directory and be about to add the first segment, or have pruned past the head.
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
		if s.wasLastIn(h) { // the data directory was rolled back or copied: from here on its history is another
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

// wasLastIn reports whether a segment is from the last chain that the member was part of.
func (s *search) wasLastIn(h *continuous.Header) bool {
	return len(s.joined) > 0 && s.joined[len(s.joined)-1] == refOf(h)
}

// beginChain builds the first segment of a chain. It continues the series of the member's last chain, if there is one.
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

// join makes the member part of a segment's chain, and ends the round once the data directory lists it.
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

// leave gives up the chain. The next round looks for one again, and may find the same.
func (c *core) leave(reason string) {
	c.emit(note{kind: noteLeft, chain: c.chain.head.Chain(), reason: reason})
	c.search.gap = reason
	c.forgetChain()
	c.repeatRound()
}

// lose gives up a chain that the store does not hold as the member knew it. That is a failure, so the search waits for
// the next round.
func (c *core) lose(err error) {
	c.emit(note{kind: noteLost, chain: c.chain.head.Chain(), err: err})
	c.search.gap = err.Error()
	c.rememberHead()
	c.forgetChain()
	c.forgetRestorable()
	c.endRound(err)
}

// forgetChain drops all that the member believes of its chain, so that nothing is pruned or reported on that belief.
func (c *core) forgetChain() {
	c.abandonMaintenance(errChainLeft)
	c.chain, c.built, c.schedule = position{}, builtSegment{}, schedule{nextPrune: c.schedule.nextPrune}
}
