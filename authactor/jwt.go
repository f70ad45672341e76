package authactor

import (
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
)

// verifiedJWT is the content of a token with a valid signature.
type verifiedJWT struct {
	who     proto.Identity
	expires *jwt.NumericDate // nil: never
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

func (j *jwtTokens) sign(who proto.Identity) (string, error) {
	claims := jwt.MapClaims{claimUser: who.User, claimRevision: who.AuthRevision, "exp": j.now().Add(j.ttl).Unix()}
	return jwt.NewWithClaims(j.method, claims).SignedString(j.signingKey)
}

func (j *jwtTokens) identify(token string) (proto.Identity, error) {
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
	return verifiedJWT{proto.Identity{User: user, AuthRevision: uint64(min(revision, math.MaxInt64))}, expires}, true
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
