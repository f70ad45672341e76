package authactor

import (
	"crypto/sha256"
	"encoding/hex"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"troupe/actors"
	"troupe/proto"
)

const (
	// jwtBytesMax bounds what is parsed for a caller who is not authenticated yet.
	jwtBytesMax = 64 << 10
	// jwtCacheBytesMax bounds the text of the verified tokens that are remembered: about 18,000 with RS256.
	jwtCacheBytesMax = 8 << 20

	claimUser     = "username"
	claimRevision = "revision"
	// claimPassword ties a token to the password for which it was issued. etcd and other issuers neither set nor read it.
	claimPassword = "troupe_password_id"
)

// verifiedJWT is the content of a token with a valid signature.
type verifiedJWT struct {
	who     proto.Identity
	expires *jwt.NumericDate // nil: never
	// passwordID is empty in a token from elsewhere.
	passwordID string
}

// passwordID tells one password of a user from another. It is no help in guessing one, because the salt stays secret.
func passwordID(p *Policy, user string) string {
	sum := sha256.Sum256(p.User(user).GetPassword())
	return hex.EncodeToString(sum[:8])
}

// outlivesPassword reports whether the token's user has got another password, or was deleted.
//
// Access to keys needs the present auth revision, but root's other calls do not, so that a script can make two changes
// with one token. Without this check, root's old token could set the password again. The revisions come first: a member
// that lags does not know a new password yet, and etcd before 3.5 gave each member another hash of the same one.
func (v verifiedJWT) outlivesPassword(p *Policy) bool {
	return v.passwordID != "" && p.passwordMayHaveChanged(v.who) && v.passwordID != passwordID(p, v.who.User)
}

// jwtTokens signs and verifies JWTs. It remembers verified tokens, because a signature check costs more than a put.
type jwtTokens struct {
	*jwtOptions
	now    func() time.Time
	parser *jwt.Parser
	dates  *jwt.Validator

	mu         sync.RWMutex
	cache      map[string]verifiedJWT
	cacheBytes int
}

func newJWTTokens(options *jwtOptions, clock actors.Clock) *jwtTokens {
	return &jwtTokens{
		jwtOptions: options, now: clock.Now, cache: map[string]verifiedJWT{},
		parser: jwt.NewParser(jwt.WithValidMethods([]string{options.method.Alg()}), jwt.WithoutClaimsValidation()),
		dates:  jwt.NewValidator(jwt.WithTimeFunc(clock.Now)),
	}
}

func (j *jwtTokens) sign(p *Policy, user string) (string, error) {
	claims := jwt.MapClaims{claimUser: user, claimRevision: p.Revision(), claimPassword: passwordID(p, user),
		"exp": j.now().Add(j.ttl).Unix()}
	return jwt.NewWithClaims(j.method, claims).SignedString(j.signingKey)
}

func (j *jwtTokens) identify(p *Policy, token string) (proto.Identity, error) {
	j.mu.RLock()
	v, ok := j.cache[token]
	j.mu.RUnlock()
	if !ok {
		v, ok = j.verify(token)
		if ok {
			j.remember(token, v)
		}
	}
	if !ok || v.expires != nil && !j.now().Before(v.expires.Time) {
		return proto.Identity{}, ErrInvalidToken
	}
	if v.outlivesPassword(p) {
		return proto.Identity{}, ErrOldRevision // what etcd answers when this token asks for a key
	}
	return v.who, nil
}

func (j *jwtTokens) verify(token string) (verifiedJWT, bool) {
	if len(token) > jwtBytesMax {
		return verifiedJWT{}, false
	}
	claims := jwt.MapClaims{}
	key := func(*jwt.Token) (any, error) { return j.verifyingKey, nil }
	if _, err := j.parser.ParseWithClaims(token, claims, key); err != nil {
		return verifiedJWT{}, false
	}
	// Some issuers write 0 for a token that never expires. etcd reads it so, but our newer library as the year 1970.
	if claims["exp"] == float64(0) {
		delete(claims, "exp")
	}
	if j.dates.Validate(claims) != nil {
		return verifiedJWT{}, false
	}
	user, _ := claims[claimUser].(string)
	revision, isNumber := claims[claimRevision].(float64)
	expires, err := claims.GetExpirationTime()
	if user == "" || !isNumber || revision < 0 || err != nil {
		return verifiedJWT{}, false
	}
	// Other issuers cannot know the auth revision and may claim one beyond the range of uint64.
	who := proto.Identity{User: user, AuthRevision: uint64(min(revision, math.MaxInt64))}
	password, _ := claims[claimPassword].(string)
	return verifiedJWT{who, expires, password}, true
}

// remember caches a token, evicting arbitrary others to stay within the bound.
func (j *jwtTokens) remember(token string, v verifiedJWT) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if _, known := j.cache[token]; known {
		return
	}
	j.cacheBytes += len(token)
	for other := range j.cache {
		if j.cacheBytes <= jwtCacheBytesMax {
			break
		}
		delete(j.cache, other)
		j.cacheBytes -= len(other)
	}
	j.cache[strings.Clone(token)] = v
}
