package authactor

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const hmacSecret = "secret\n"

var testRSAKey *rsa.PrivateKey

// enterKeyDirectory changes to a directory with the files hmac, and NAME and NAME.pub for each kind of key.
func enterKeyDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	var err error
	if testRSAKey == nil {
		testRSAKey, err = rsa.GenerateKey(rand.Reader, 2048)
		check(t, err, nil)
	}
	keys := map[string]crypto.Signer{"rsa": testRSAKey, "ed": ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))}
	for name, curve := range map[string]elliptic.Curve{
		"p256": elliptic.P256(), "other": elliptic.P256(), "p384": elliptic.P384(), "p521": elliptic.P521(),
	} {
		keys[name], err = ecdsa.GenerateKey(curve, rand.Reader)
		check(t, err, nil)
	}
	for name, key := range keys {
		private, err := x509.MarshalPKCS8PrivateKey(key)
		check(t, err, nil)
		public, err := x509.MarshalPKIXPublicKey(key.Public())
		check(t, err, nil)
		check(t, os.WriteFile(name, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600), nil)
		check(t, os.WriteFile(name+".pub", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}), 0o600), nil)
	}
	check(t, os.WriteFile("hmac", []byte(hmacSecret), 0o600), nil)
}

func newJWTMember(t *testing.T, options string) *testMember {
	tokens, err := LoadTokenOptions("jwt,sign-method=" + options)
	check(t, err, nil)
	return newTestMember(t, Config{Tokens: tokens})
}

func TestJWT_EveryMethod(t *testing.T) {
	enterKeyDirectory(t)
	for method, key := range map[string]string{
		"RS256": "rsa", "RS384": "rsa", "RS512": "rsa", "PS256": "rsa", "PS384": "rsa", "PS512": "rsa", "EdDSA": "ed",
		"ES256": "p256", "ES384": "p384", "ES512": "p521", "HS256": "hmac", "HS384": "hmac", "HS512": "hmac",
	} {
		t.Run(method, func(t *testing.T) {
			m := newJWTMember(t, method+",ttl=10s,priv-key="+key)
			token := m.login("alice", "pw", nil)
			m.clock.Advance(9 * time.Second)
			m.accepts(token)
			if n := testing.AllocsPerRun(100, func() { _, _ = m.Identify(t.Context(), token) }); n != 0 {
				t.Errorf("%v allocations for a known token", n)
			}
			m.clock.Advance(time.Second)
			m.rejects(token)
			if key != "hmac" {
				verifier := newJWTMember(t, method+",pub-key="+key+".pub")
				verifier.accepts(token)
				verifier.login("alice", "pw", ErrVerifyOnly)
			}
		})
	}
}

func signElsewhere(t *testing.T, method jwt.SigningMethod, secret, claims string) string {
	encode := base64.RawURLEncoding.EncodeToString
	text := encode([]byte(`{"alg":"`+method.Alg()+`"}`)) + "." + encode([]byte(claims))
	signature, err := method.Sign(text, []byte(secret))
	check(t, err, nil)
	return text + "." + encode(signature)
}

func TestJWT_IssuedElsewhere(t *testing.T) {
	enterKeyDirectory(t)
	m := newJWTMember(t, "HS256,priv-key=hmac")
	sign := func(claims string) string { return signElsewhere(t, jwt.SigningMethodHS256, hmacSecret, claims) }
	alice := fmt.Sprintf(`{"username":"alice","revision":%d`, m.Policy().Revision())
	for _, claims := range []string{
		``, `null`, `[]`, `{}`, `{"username":"alice"}`, `{"revision":9}`, `{"username":1,"revision":9}`,
		`{"username":"alice","revision":"9"}`, `{"username":"alice","revision":-1}`, alice + `,"exp":"soon"}`,
		alice + `,"exp":-1}`, alice + `,"nbf":9e10}`, alice + strings.Repeat(" ", jwtBytesMax) + `}`,
	} {
		m.rejects(sign(claims))
	}
	m.rejects(signElsewhere(t, jwt.SigningMethodHS512, hmacSecret, alice+`}`))
	m.rejects(signElsewhere(t, jwt.SigningMethodHS256, "wrong", alice+`}`))
	m.rejects(base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." +
		strings.Split(sign(alice+`}`), ".")[1] + ".")
	who, err := m.Identify(t.Context(), sign(`{"username":"root","revision":1e30}`))
	check(t, err, nil)
	check(t, m.Policy().keyChecker(who, nil).check(authpb.Permission_WRITE, []byte("k"), nil), nil)
	m.accepts(sign(alice + `,"iss":"elsewhere"}`))

	for i := range 2 * jwtCacheBytesMax / jwtBytesMax {
		m.jwt.remember(fmt.Sprintf("%*d", jwtBytesMax, i), verifiedJWT{})
	}
	if n := len(m.jwt.cache); n > jwtCacheBytesMax/jwtBytesMax+1 {
		t.Errorf("%d tokens are cached", n)
	}
}

func TestLoadTokenOptions(t *testing.T) {
	enterKeyDirectory(t)
	const es = "jwt,sign-method=ES256"
	for text, want := range map[string]string{
		"JWT": "simple or jwt", "jwt": "sign-method", "jwt,sign-method=none": "sign-method", "simple,": "name=value",
		es: "missing key data", "jwt,sign-method=HS256,pub-key=hmac": "missing key data",
		es + ",ttl=1s,ttl=1s": "twice", es + ",ttl=5": "duration",
		es + ",priv-key=absent": "absent", es + ",pub-key=.": "directory", es + ",priv-key=rsa": "not a private key",
		es + ",pub-key=hmac":                    "not a public key",
		es + ",priv-key=p256,pub-key=other.pub": "don't match",
	} {
		if _, err := LoadTokenOptions(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
	for text, want := range map[string]string{
		es + ",priv-key=p256,ttl=-1s": "negative", es + ",pub-key=p384.pub": "P-256", es + ",priv-key=p384": "P-256",
	} {
		options, err := LoadTokenOptions(text)
		if err != nil || len(options.Warnings) != 1 || !strings.Contains(options.Warnings[0], want) {
			t.Errorf("%s: warnings %q, error %v", text, options.Warnings, err)
		}
	}
	for text, ignored := range map[string][]string{
		",a=b": {"a"},
		"":     nil, "simple": nil, "simple,ttl=1s": {"ttl"}, es + ",priv-key=p256,pub-key=p256.pub,tll=1s": {"tll"},
	} {
		if options, err := LoadTokenOptions(text); err != nil || !slices.Equal(options.Ignored, ignored) {
			t.Errorf("%s: ignored %q, error %v", text, options.Ignored, err)
		}
	}
}

func TestJWT_AnExpiryOfZeroIsNone(t *testing.T) {
	enterKeyDirectory(t)
	m := newJWTMember(t, "HS256,priv-key=hmac")
	sign := func(secret, dates string) string {
		return signElsewhere(t, jwt.SigningMethodHS256, secret, `{"username":"alice","revision":1e9,`+dates+`}`)
	}
	for _, dates := range []string{`"exp":0`, `"exp":0.0,"nbf":0,"iat":0`, `"exp":0,"aud":7`} {
		if _, err := m.Identify(t.Context(), sign(hmacSecret, dates)); err != nil {
			t.Errorf("%s: %v", dates, err)
		}
	}
	for _, dates := range []string{`"exp":"0"`, `"exp":[0]`, `"exp":0,"nbf":9e10`} {
		m.rejects(sign(hmacSecret, dates))
	}
	m.rejects(sign("wrong", `"exp":0`))
}

func TestJWT_EndsWithItsPassword(t *testing.T) {
	enterKeyDirectory(t)
	deleteAlice := &pb.InternalRaftRequest{AuthUserDelete: &pb.AuthUserDeleteRequest{Name: "alice"}}
	for name, c := range map[string]struct {
		change func(*testMember)
		want   error
	}{
		"a new password": {func(m *testMember) { m.setPassword("new") }, ErrOldRevision},
		"deleted":        {func(m *testMember) { m.commit(deleteAlice) }, ErrOldRevision},
		"recreated":      {func(m *testMember) { m.commit(deleteAlice); m.addUser("alice") }, ErrOldRevision},
		"another user":   {func(m *testMember) { m.addUser("bob") }, nil},
		"the same password": {func(m *testMember) {
			m.commit(&pb.InternalRaftRequest{AuthUserChangePassword: &pb.AuthUserChangePasswordRequest{Name: "alice",
				HashedPassword: base64.StdEncoding.EncodeToString(m.Policy().User("alice").Password)}})
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			m := newJWTMember(t, "HS256,priv-key=hmac")
			token := m.login("alice", "pw", nil)
			m.accepts(token)
			c.change(m)
			_, err := m.Identify(t.Context(), token)
			check(t, err, c.want)

			restarted := *m.Policy()
			restarted.loadedAt, restarted.users = restarted.revision, newNameTable[policyUser]()
			if alice := m.Policy().User("alice"); alice != nil {
				restarted.users.Set("alice", restarted.resolveUser(alice, 0))
			}
			_, err = m.jwt.identify(&restarted, token)
			check(t, err, c.want)
			_, err = m.Identify(t.Context(), signElsewhere(t, jwt.SigningMethodHS256, hmacSecret,
				`{"username":"alice","revision":1}`))
			check(t, err, nil)
		})
	}
}

// The other member has salted the same password differently, and then lags.
func TestJWT_AnotherHashAloneRefusesNothing(t *testing.T) {
	enterKeyDirectory(t)
	m, other := newJWTMember(t, "HS256,priv-key=hmac"), newJWTMember(t, "HS256,priv-key=hmac")
	token := m.login("alice", "pw", nil)
	m.addUser("bob")
	other.addUser("bob")
	m.setPassword("new")
	for _, token := range []string{token, m.login("alice", "new", nil)} {
		_, err := other.Identify(t.Context(), token)
		check(t, err, nil)
	}
}
