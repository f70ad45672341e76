package authactor

import (
	"crypto/rand"
	"strconv"
	"strings"
	"sync"
	"time"

	"troupe/actors"
	"troupe/proto"
)

const (
	// simpleTokensMax bounds the table to about 20 MB. Beyond it the least recently used token is dropped.
	simpleTokensMax = 100_000
	secretLength    = 16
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
	return proto.Index(before + 1), err == nil && len(secret) == secretLength
}

// simpleToken is an entry of the table.
type simpleToken struct {
	text, user string
	index      proto.Index
	// policy is the latest one under which the token is known to be valid.
	policy       *Policy
	used         time.Time
	older, newer *simpleToken
}

// advance moves the token to a later policy and reports whether it is still valid there.
func (t *simpleToken) advance(policy *Policy) bool {
	if policy != t.policy && !policy.SameCredentials(t.policy, t.user) {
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
	ttl   time.Duration

	mu     sync.Mutex
	tokens map[string]*simpleToken
	// ring is the sentinel of a circular list in order of use: ring.newer is the least recently used token.
	ring simpleToken
}

func newSimpleTokens(state func() (*Policy, proto.Index), clock actors.Clock, ttl time.Duration) *simpleTokens {
	s := &simpleTokens{state: state, clock: clock, ttl: ttl, tokens: map[string]*simpleToken{}}
	s.ring.older, s.ring.newer = &s.ring, &s.ring
	return s
}

func (s *simpleTokens) add(logins []proto.Login) {
	now := s.clock.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range logins {
		login := &logins[i]
		// A member that issues JWTs proposes no secret, and anyone could guess the token derived from that.
		if len(login.Secret) != secretLength {
			continue
		}
		policy, _ := login.Policy.(*Policy)
		t := &simpleToken{text: simpleTokenOf(login), user: login.User, index: login.Index, policy: policy}
		s.tokens[t.text] = t
		s.linkNewest(t, now)
		s.evict(now) // twice for each new token, so that the table shrinks after a burst
		s.evict(now)
	}
}

// identify returns a token's user at the current auth revision and restarts its TTL.
func (s *simpleTokens) identify(text string) (proto.Identity, error) {
	now := s.clock.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	policy, applied := s.state()
	t := s.tokens[text]
	if t == nil || t.index > applied {
		return proto.Identity{}, ErrInvalidToken
	}
	if now.Sub(t.used) > s.ttl || !t.advance(policy) {
		s.remove(t)
		return proto.Identity{}, ErrInvalidToken
	}
	t.unlink()
	s.linkNewest(t, now)
	return proto.Identity{User: t.user, AuthRevision: policy.Revision()}, nil
}

// sweep drops invalid tokens and moves the others to the published policy, so that they retain no earlier one.
func (s *simpleTokens) sweep() {
	now := s.clock.Now()
	s.mu.Lock()
	for _, t := range s.tokens {
		if policy, applied := s.state(); t.index <= applied && (now.Sub(t.used) > s.ttl || !t.advance(policy)) {
			s.remove(t)
		}
		s.mu.Unlock() // requests must not wait for the whole sweep
		s.mu.Lock()
	}
	s.mu.Unlock()
}

// count returns the number of tokens that have not expired.
func (s *simpleTokens) count() int {
	now := s.clock.Now()
	for {
		s.mu.Lock()
		evicted := s.evict(now)
		n := len(s.tokens)
		s.mu.Unlock()
		if !evicted {
			return n
		}
	}
}

// evict drops the least recently used token if it has expired or the table is over its bound.
func (s *simpleTokens) evict(now time.Time) bool {
	t := s.ring.newer
	if t == &s.ring || len(s.tokens) <= simpleTokensMax && now.Sub(t.used) <= s.ttl {
		return false
	}
	s.remove(t)
	return true
}

func (s *simpleTokens) linkNewest(t *simpleToken, now time.Time) {
	t.used, t.older, t.newer = now, s.ring.older, &s.ring
	t.older.newer, s.ring.older = t, t
}

func (s *simpleTokens) remove(t *simpleToken) {
	t.unlink()
	delete(s.tokens, t.text)
}
