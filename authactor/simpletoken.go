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
	// simpleTokenBytes is the memory that one token counts against the limit: 64 bytes for the simpleToken, and up to
	// 64 bytes for its slot in a map.
	simpleTokenBytes = 128
	// simpleTokensMin is how many tokens may be kept under any memory limit, so that logins work on a member that is
	// short of memory.
	simpleTokensMin = 10_000
	// dropWarningInterval is the least time between two warnings about valid tokens that were dropped to free memory.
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

// simpleTokenOf returns the token of a login in etcd's format: the secret, a dot, and the raft index of the login's
// entry minus 1.
func simpleTokenOf(login *proto.Login) string {
	return login.Secret + "." + strconv.FormatUint(uint64(login.Index-1), 10)
}

// simpleTokenIndex parses a simple token, and returns the raft index of the login entry that the token refers to. The
// boolean is false if the token is malformed.
func simpleTokenIndex(token string) (proto.Index, bool) {
	secret, number, _ := strings.Cut(token, ".")
	before, err := strconv.ParseUint(number, 10, 63)
	padded := len(number) > 1 && number[0] == '0' // reject leading zeros, so that a token has only one spelling
	return proto.Index(before + 1), err == nil && !padded && len(secret) == secretLength
}

// simpleToken is one token in the table simpleTokens.
type simpleToken struct {
	secret [secretLength]byte
	index  proto.Index
	// user is the user's name. It is interned, so that a token's size does not depend on the name's length.
	user unique.Handle[string]
	// policy is the latest policy under which the token is known to be valid.
	policy *Policy
	// used is the time of the last use, from simpleTokens.now.
	used         time.Duration
	older, newer *simpleToken
}

// advance reports whether the token is still valid under a later policy. If it is, advance stores that policy in
// t.policy.
func (t *simpleToken) advance(policy *Policy) bool {
	if policy != t.policy && !policy.SameCredentials(t.policy, t.user.Value()) {
		return false
	}
	t.policy = policy
	return true
}

func (t *simpleToken) unlink() { t.older.newer, t.newer.older = t.newer, t.older }

// simpleTokens is the table of this member's simple tokens. The store adds a token when it applies a login, request
// handlers look tokens up, and the first auth worker removes invalid tokens in sweep.
type simpleTokens struct {
	// state is Config.State. It must be called with mu held, so that a token's policy is never replaced by an earlier
	// one.
	state func() (*Policy, proto.Index)
	clock actors.Clock
	start time.Time
	ttl   time.Duration
	// warn asks for a warning about dropped tokens. It is called with mu held, and must not block.
	warn func()
	// countMax is how many tokens the memory limit allows.
	countMax atomic.Int64
	// dropped counts the valid tokens that were dropped to free memory since the last warning.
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

// now returns the current time as the duration since the table was created. A Duration takes a third of the space of a
// time.Time in each token.
func (s *simpleTokens) now() time.Duration { return s.clock.Now().Sub(s.start) }

func (s *simpleTokens) add(logins []proto.Login) {
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range logins {
		login := &logins[i]
		// A member that issues JWTs proposes logins without a secret. Anyone could guess the simple token of such a
		// login, so none is registered.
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

// sweep removes the expired and revoked tokens. It makes the other tokens refer to the current policy, so that earlier
// policies can be garbage collected.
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

// limit sets the table's memory limit, drops the least recently used tokens that exceed it, and returns the size of the
// remaining tokens.
func (s *simpleTokens) limit(bytes int64) (held int64) {
	countMax := max(bytes/simpleTokenBytes, simpleTokensMin)
	s.countMax.Store(countMax)
	for range s.tokens.len() - countMax {
		now := s.now()
		// Lock for one token at a time, so that requests and the store do not wait for the whole loop.
		s.mu.Lock()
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

// noteDropped counts a token that is dropped before it has expired, and asks for a warning at most once in each
// dropWarningInterval.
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
