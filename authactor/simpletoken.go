package authactor

import (
	"crypto/rand"
	"crypto/subtle"
	"math"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unique"

	"troupe/actors"
	"troupe/proto"
)

const (
	secretLength = 16
	// simpleTokenBytes is what a token counts for: 64 bytes for the simpleToken, and up to as many for its share of a map.
	simpleTokenBytes = 128
	// simpleTokensMin tokens are kept under any limit, so that logins work on a member that is short of memory.
	simpleTokensMin = 10_000
	// dropWarningInterval is the least time between two warnings about tokens that were dropped for memory.
	dropWarningInterval = time.Minute
)

// newSimpleSecret draws the random letters of a simple token.
func newSimpleSecret() string {
	secret := make([]byte, 0, secretLength)
	for len(secret) < secretLength {
		var b [1]byte
		_, _ = rand.Read(b[:]) // never fails
		if c := b[0] & 0x7f; 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' {
			secret = append(secret, c)
		}
	}
	return string(secret)
}

// simpleTokenOf derives a token as etcd members do: the secret, a dot, and the index before the login's entry.
func simpleTokenOf(login *proto.Login) string {
	return login.Secret + "." + strconv.FormatUint(uint64(login.Index-1), 10)
}

// simpleTokenIndex returns the index of the entry that a token claims to come from.
func simpleTokenIndex(token string) (proto.Index, bool) {
	secret, number, _ := strings.Cut(token, ".")
	before, err := strconv.ParseUint(number, 10, 63)
	padded := len(number) > 1 && number[0] == '0' // a token has only one spelling
	return proto.Index(before + 1), err == nil && !padded && len(secret) == secretLength
}

// simpleToken is an entry of the table.
type simpleToken struct {
	secret [secretLength]byte
	index  proto.Index
	// user is shared by all tokens of that name, so that a token's size does not depend on it.
	user unique.Handle[string]
	// policy is the latest one under which the token is known to be valid.
	policy *Policy
	// used is the time of the last use, from simpleTokens.now.
	used         time.Duration
	older, newer *simpleToken
}

// advance moves the token to a later policy and reports whether it is still valid there.
func (t *simpleToken) advance(policy *Policy) bool {
	if policy != t.policy && !policy.SameCredentials(t.policy, t.user.Value()) {
		return false
	}
	t.policy = policy
	return true
}

func (t *simpleToken) unlink() { t.older.newer, t.newer.older = t.newer, t.older }

// simpleTokens is the table of simple tokens. The store adds to it, requests read it and the auth actor sweeps it.
type simpleTokens struct {
	// state is called with mu held, so that a token never moves back to an earlier policy.
	state func() (*Policy, proto.Index)
	clock actors.Clock
	start time.Time
	ttl   time.Duration
	// warn asks for a warning about dropped tokens. It is called with mu held, and must not block.
	warn func()
	// countMax is how many tokens the memory limit allows.
	countMax atomic.Int64
	// dropped counts the valid tokens that were dropped for memory since the last warning.
	dropped atomic.Int64

	mu     sync.Mutex
	tokens tokenTable
	// nextWarning is the earliest time for the next call of warn.
	nextWarning time.Duration
	// ring is the sentinel of a circular list in order of use: ring.newer is the least recently used token.
	ring simpleToken
}

func newSimpleTokens(cfg *Config, clock actors.Clock, warn func()) *simpleTokens {
	s := &simpleTokens{state: cfg.State, clock: clock, start: clock.Now(), ttl: cfg.SimpleTokenTTL, warn: warn}
	s.countMax.Store(math.MaxInt64)
	s.ring.older, s.ring.newer = &s.ring, &s.ring
	return s
}

// now returns the table's age, which takes a third of the space of a time.Time.
func (s *simpleTokens) now() time.Duration { return s.clock.Now().Sub(s.start) }

func (s *simpleTokens) add(logins []proto.Login) {
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range logins {
		login := &logins[i]
		// A member that issues JWTs proposes no secret, and anyone could guess the token derived from that.
		if len(login.Secret) != secretLength {
			continue
		}
		policy, _ := login.Policy.(*Policy)
		t := &simpleToken{user: unique.Make(login.User), index: login.Index, policy: policy}
		copy(t.secret[:], login.Secret)
		if old := s.tokens.get(t.index); old != nil {
			s.remove(old)
		}
		s.tokens.add(t)
		s.linkNewest(t, now)
		s.evict(now) // twice for each new token, so that the table shrinks after a burst
		s.evict(now)
	}
}

// identify returns a token's user at the current auth revision and restarts its TTL.
func (s *simpleTokens) identify(text string) (proto.Identity, error) {
	index, ok := simpleTokenIndex(text)
	if !ok {
		return proto.Identity{}, ErrInvalidToken
	}
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	policy, applied := s.state()
	t := s.tokens.get(index)
	// Anyone can guess an index, so the time of the comparison must not reveal the secret.
	if t == nil || t.index > applied || subtle.ConstantTimeCompare(t.secret[:], []byte(text[:secretLength])) == 0 {
		return proto.Identity{}, ErrInvalidToken
	}
	if now-t.used > s.ttl || !t.advance(policy) {
		s.remove(t)
		return proto.Identity{}, ErrInvalidToken
	}
	t.unlink()
	s.linkNewest(t, now)
	return proto.Identity{User: t.user.Value(), AuthRevision: policy.Revision()}, nil
}

// sweep drops invalid tokens and moves the others to the published policy, so that they retain no earlier one.
func (s *simpleTokens) sweep() {
	now := s.now()
	s.mu.Lock()
	for t := range s.tokens.all {
		if policy, applied := s.state(); t.index <= applied && (now-t.used > s.ttl || !t.advance(policy)) {
			s.remove(t)
		}
		s.mu.Unlock() // requests must not wait for the whole sweep
		s.mu.Lock()
	}
	s.mu.Unlock()
}

// count returns the number of tokens that have not expired.
func (s *simpleTokens) count() int {
	now := s.now()
	for {
		s.mu.Lock()
		evicted := s.evict(now)
		n := s.tokens.len()
		s.mu.Unlock()
		if !evicted {
			return int(n)
		}
	}
}

// limit sets the table's bound, drops the tokens that exceed it, and returns the bytes that are left.
func (s *simpleTokens) limit(bytes int64) (held int64) {
	countMax := max(bytes/simpleTokenBytes, simpleTokensMin)
	s.countMax.Store(countMax)
	for range s.tokens.len() - countMax {
		now := s.now()
		s.mu.Lock() // for one token at a time, so that requests and the store do not wait for all of them
		s.evict(now)
		s.mu.Unlock()
	}
	return s.tokens.len() * simpleTokenBytes
}

// evict drops the least recently used token if it has expired or the table is over its bound.
func (s *simpleTokens) evict(now time.Duration) bool {
	t := s.ring.newer
	if t == &s.ring {
		return false
	}
	if now-t.used <= s.ttl {
		if s.tokens.len() <= s.countMax.Load() {
			return false
		}
		s.noteDropped(now)
	}
	s.remove(t)
	return true
}

// noteDropped counts a token that is dropped before its time.
func (s *simpleTokens) noteDropped(now time.Duration) {
	s.dropped.Add(1)
	if now >= s.nextWarning {
		s.nextWarning = now + dropWarningInterval
		s.warn()
	}
}

func (s *simpleTokens) linkNewest(t *simpleToken, now time.Duration) {
	t.used, t.older, t.newer = now, s.ring.older, &s.ring
	t.older.newer, s.ring.older = t, t
}

func (s *simpleTokens) remove(t *simpleToken) {
	t.unlink()
	s.tokens.remove(t)
}
