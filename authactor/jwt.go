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
	// jwtBytesMax is the size of the largest token that is parsed. The limit is needed because the sender of a token is
	// not authenticated yet.
	jwtBytesMax = 64 << 10
	// jwtCacheBytesMax bounds the total length of the verified tokens in the cache. It is enough for about 18,000 RS256
	// tokens.
	jwtCacheBytesMax = 8 << 20

	claimUser     = "username"
	claimRevision = "revision"
	// claimPassword is the JWT claim that ties a token to the password for which it was issued. etcd and other issuers
	// neither set nor read this claim.
	claimPassword = "troupe_password_id"
)

// verifiedJWT is the content of a token with a valid signature.
type verifiedJWT struct {
	who     proto.Identity
	expires *jwt.NumericDate // nil if the token never expires
	// passwordID is the value of claimPassword. It is empty if etcd or another issuer has signed the token.
	passwordID string
}

// passwordID returns a fingerprint of the user's password hash, which changes when the password does. The fingerprint
// does not help to guess the password, because the hash's salt stays secret.
func passwordID(p *Policy, user string) string {
	sum := sha256.Sum256(p.User(user).GetPassword())
	return hex.EncodeToString(sum[:8])
}

// outlivesPassword reports whether the token's user has got another password, or was deleted, since the token was
// issued. It compares the token's password ID, a fingerprint of the password hash, with the current one. For a token
// without an ID, such as a token from etcd, it returns false.
//
// A JWT with an old auth revision cannot access keys, but root can still use it for other calls, so that a script can
// make two auth changes with one token. Without this check, a token for root's old password could therefore set the
// password again.
//
// A different password ID alone does not prove a change. A lagging member may not have applied the token's new password
// yet, and etcd before 3.5 gave each member a different hash of the same password. So the IDs are compared only if the
// auth revisions show that the password may have changed after the token was issued.
func (v verifiedJWT) outlivesPassword(p *Policy) bool {
	return v.passwordID != "" && p.passwordMayHaveChanged(v.who) && v.passwordID != passwordID(p, v.who.User)
}

// jwtTokens signs and verifies JWTs. It caches verified tokens, because checking a signature costs more than a Put.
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
		return proto.Identity{}, ErrOldRevision // etcd returns this error when such a token is used to access a key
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
	// Some issuers set "exp" to 0 for a token that never expires, and etcd accepts that. The newer JWT library that
	// troupe uses would treat such a token as having expired in 1970.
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

// remember caches a verified token. It evicts arbitrary other tokens to stay within jwtCacheBytesMax.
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
