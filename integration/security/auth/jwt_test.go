//go:build slow

package auth

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"troupe/integration/harness"
)

// signingKey is a key and its files.
type signingKey struct {
	key             crypto.PrivateKey
	private, public string
}

func writeFile(t *testing.T, data []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "key")
	must(t, os.WriteFile(path, data, 0o600))
	return path
}

func newKey(t *testing.T, algorithm string) signingKey {
	t.Helper()
	var key crypto.Signer
	var err error
	switch algorithm[:2] {
	case "HS":
		secret := []byte(rand.Text() + "\n") // the newline is part of the secret
		return signingKey{key: secret, private: writeFile(t, secret)}
	case "ES":
		key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	case "Ed":
		_, key, err = ed25519.GenerateKey(rand.Reader)
	default:
		key, err = rsa.GenerateKey(rand.Reader, 2048)
	}
	must(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	must(t, err)
	return signingKey{key, writeFile(t, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})),
		writeFile(t, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}))}
}

// signed returns a caller whose token was issued outside the server.
func (f *fixture) signed(t *testing.T, algorithm string, key crypto.PrivateKey, claims jwt.MapClaims) caller {
	t.Helper()
	token, err := jwt.NewWithClaims(jwt.GetSigningMethod(algorithm), claims).SignedString(key)
	must(t, err)
	return f.anonymous.withToken(fmt.Sprint(algorithm, " ", claims), token)
}

func TestJWT_EveryFamilyOfSigningMethods(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	for _, algorithm := range []string{"RS256", "PS384", "ES256", "EdDSA", "HS512"} {
		t.Run(algorithm, func(t *testing.T) {
			k, begin := newKey(t, algorithm), time.Now().Truncate(time.Second)
			f := start(t, "--auth-token=jwt,ttl=2h,sign-method="+algorithm+",priv-key="+k.private)
			f.writer.expectAccess(t, ok)
			f.stranger.expectAccess(t, denied)
			claims := jwt.MapClaims{}
			token, _, err := jwt.NewParser().ParseUnverified(f.writer.token, claims)
			must(t, err)
			expiry, err := claims.GetExpirationTime()
			must(t, err)
			if issued := expiry.Add(-2 * time.Hour); issued.Before(begin) || issued.After(time.Now()) ||
				token.Method.Alg() != algorithm || claims["username"] != "writer" ||
				claims["revision"] != float64(f.authRevision(t)) {
				t.Errorf("got header %v and claims %v", token.Header, claims)
			}
			f.signed(t, algorithm, k.key, claims).expectAccess(t, ok)
		})
	}
}

func TestJWT_SurvivesARestartButNotAnAuthChange(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	k := newKey(t, "ES256")
	f := start(t, "--auth-token=jwt,sign-method=ES256,priv-key="+k.private+",pub-key="+k.public)
	f.Kill(t)
	f.Start(t)
	f.connect(t)
	writer := f.anonymous.withToken("writer", f.writer.token)
	writer.expectAccess(t, ok)
	f.loginAll(t)
	client, watch := f.writerClient(t), writer.watch(t, "/a/k")

	f.addUser(t, "other") // several changes with one token: root-only calls ignore its revision
	writer.expectAccess(t, oldRevision)
	watch.send(t, createWatch(2, "/a/k"))
	watch.expect(t, cancelled(oldRevision))
	f.loginAll(t)
	f.expectEvent(t, watch, "/a/k")
	_, err := client.Put(harness.Context(t, waitTimeout), "/a/k", "v")
	must(t, err)
}

func TestJWT_VerifyOnly(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	k := newKey(t, "ES256")
	f := prepare(t, harness.Options{Args: []string{"--auth-token=jwt,sign-method=ES256,pub-key=" + k.public}})
	f.anonymous.do(t, "Auth/AuthEnable", `{}`)
	f.anonymous.expect(t, "Unknown: auth: token signing attempted with verify-only key",
		"Auth/Authenticate", credentials("root"))
	revision, now := f.authRevision(t), time.Now().Unix()
	for want, cases := range map[string][]jwt.MapClaims{
		ok:          {{"username": "writer", "revision": revision}},
		oldRevision: {{"username": "writer", "revision": revision - 1}},
		denied:      {{"username": "nobody", "revision": revision}},
		noUser:      {{"username": "writer", "revision": 0}},
		invalidToken: {{}, {"username": "writer"}, {"revision": revision}, {"username": 1, "revision": revision},
			{"username": "writer", "revision": "100"}, {"username": "writer", "revision": revision, "exp": now - 1},
			{"username": "writer", "revision": revision, "nbf": now + 3600}},
	} {
		for _, claims := range cases {
			f.signed(t, "ES256", k.key, claims).expectAccess(t, want)
		}
	}
	root := jwt.MapClaims{"username": "root", "revision": revision}
	public, err := os.ReadFile(k.public)
	must(t, err)
	f.signed(t, "HS256", public, root).expectAccess(t, invalidToken)
	f.signed(t, "none", jwt.UnsafeAllowNoneSignatureType, root).expectAccess(t, invalidToken)
	f.signed(t, "ES256", newKey(t, "ES256").key, root).expectAccess(t, invalidToken)
	f.root = f.signed(t, "ES256", k.key, root)

	root["exp"] = time.Now().Unix() + 2
	brief := f.signed(t, "ES256", k.key, root)
	brief.call(t, "KV/Range", `{"key":'/a/k'}`) // puts it in the cache of verified tokens
	t.Run("the member itself needs no token", func(t *testing.T) {
		harness.TroupeOnly(t, "etcd signs a token for health checks and lease expiry")
		for _, path := range []string{"/health", "/livez", "/readyz"} {
			if code, body := f.anonymous.get(t, path); code != http.StatusOK {
				t.Errorf("%s: %d %s", path, code, body)
			}
		}
		f.checkExpiry(t)
	})
	harness.Eventually(t, waitTimeout, "a token in use expires", func() error {
		if _, got := brief.call(t, "KV/Range", `{"key":'/a/k'}`); got != invalidToken {
			return fmt.Errorf("range: %s", got)
		}
		return nil
	})
}

func TestJWT_BadOptionsPreventTheStart(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	k, other := newKey(t, "ES256"), newKey(t, "ES256")
	valid := "jwt,sign-method=ES256,priv-key=" + k.private
	for _, c := range []struct{ options, want string }{
		{"kerberos", "invalid auth options"},
		{"jwt,priv-key=" + k.private, "invalid auth options"},
		{valid + ",ttl=soon", "invalid auth options"},
		{valid + ",sign-method=ES256", "invalid auth options"},
		{valid + ".absent", "invalid auth options"},
		{"jwt,sign-method=ES256", "missing key data"},
		{valid + ",pub-key=" + other.public, "public and private keys don't match"},
	} {
		flags := append(harness.New(t, harness.Options{}).Flags(), "--auth-token="+c.options)
		if out := harness.Program(t, harness.Troupe, nil, flags...); out.Code == 0 || !strings.Contains(out.Stderr, c.want) {
			t.Errorf("%s: got exit code %d and %q, want %q", c.options, out.Code, out.Stderr, c.want)
		}
	}
}

func TestJWT_EndsWithItsPassword(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd accepts root's old token for everything but keys")
	f := start(t, "--auth-token=jwt,sign-method=HS256,priv-key="+newKey(t, "HS256").private)
	f.root.do(t, "Auth/UserChangePassword", credentials("root"))
	f.root.do(t, "Auth/UserChangePassword", `{"name":"root","password":"new"}`)
	for restarts := range 2 {
		for call, request := range map[string]string{"Maintenance/Snapshot": `{}`, "Auth/AuthDisable": `{}`,
			"Auth/UserChangePassword": credentials("root"), "Lease/LeaseGrant": `{"TTL":60}`} {
			f.anonymous.withToken("root", f.root.token).expect(t, oldRevision, call, request)
		}
		if code, _ := f.root.get(t, "/debug/actors"); code != http.StatusUnauthorized {
			t.Errorf("a debug page has status %d", code)
		}
		f.anonymous.withToken("writer", f.writer.token).do(t, "Lease/LeaseGrant", `{"TTL":60}`)
		if restarts == 0 {
			f.Terminate(t)
			f.Start(t)
			f.connect(t)
		}
	}
}

func TestJSON_ADenialComesBeforeAGuardsOperatorError(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	f := start(t)
	const txn = `{"compares":[],"success":[{"request_put":{"key":'/a/k'}}]}`
	for who, want := range map[caller]int{f.invalid: http.StatusUnauthorized, f.reader: http.StatusForbidden} {
		response := who.request(t, http.MethodPost, "/v3/kv/txn", txn)
		response.Body.Close()
		if response.StatusCode != want {
			t.Errorf("%s gets status %d, want %d", who.name, response.StatusCode, want)
		}
	}
}
