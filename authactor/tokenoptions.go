package authactor

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

const keyFileBytesMax = 1 << 20

// These errors have the same messages as etcd's.
var (
	errTokenOptions = errors.New("auth: invalid auth options")
	errMissingKey   = errors.New("auth: missing key data")
	errKeyMismatch  = errors.New("auth: public and private keys don't match")
)

var jwtOptionNames = []string{"sign-method", "priv-key", "pub-key", "ttl"}

// TokenOptions is the parsed value of --auth-token, with the keys from the files that it names. The zero value selects
// simple tokens.
type TokenOptions struct {
	// Ignored lists the given options that do not exist for the selected kind of token. They are no error, because etcd
	// accepts them too.
	Ignored []string
	// Warnings describe options that have no effect, or that make every login fail. They are no error, because etcd
	// also starts with them.
	Warnings []string

	jwt *jwtOptions
}

type jwtOptions struct {
	method       jwt.SigningMethod
	signingKey   crypto.PrivateKey // nil if the member only verifies tokens, and issues none
	verifyingKey crypto.PublicKey
	ttl          time.Duration
}

// LoadTokenOptions parses "simple" or "jwt,sign-method=M,priv-key=FILE,pub-key=FILE,ttl=D" and reads the key files. The
// empty string means "simple".
func LoadTokenOptions(text string) (TokenOptions, error) {
	parts := strings.Split(text, ",")
	isJWT := parts[0] == "jwt"
	if !isJWT && parts[0] != "simple" && parts[0] != "" {
		return TokenOptions{}, fmt.Errorf("%w: the kind of token must be simple or jwt", errTokenOptions)
	}
	var options TokenOptions
	values := map[string]string{}
	for i, part := range parts[1:] {
		name, value, ok := strings.Cut(part, "=")
		if !ok {
			return TokenOptions{}, fmt.Errorf("%w: option %d is not name=value", errTokenOptions, i+1)
		}
		if _, repeated := values[name]; repeated {
			return TokenOptions{}, fmt.Errorf("%w: %s is given twice", errTokenOptions, name)
		}
		values[name] = value
		if !isJWT || !slices.Contains(jwtOptionNames, name) {
			options.Ignored = append(options.Ignored, name)
		}
	}
	if !isJWT {
		return options, nil
	}
	var err error
	options.jwt, err = loadJWTOptions(values)
	if err == nil {
		options.Warnings = slices.Concat(options.jwt.warnings(), options.jwt.unused(values))
	}
	return options, err
}

func (o *jwtOptions) warnings() (all []string) {
	if o.ttl < 0 {
		all = append(all, fmt.Sprintf("ttl=%v is negative, so every token has expired when it is issued", o.ttl))
	}
	method, _ := o.method.(*jwt.SigningMethodECDSA)
	if key, ok := o.verifyingKey.(*ecdsa.PublicKey); ok && key.Params().BitSize != method.CurveBits {
		return append(all, fmt.Sprintf("%s needs a P-%d key, so every login fails", method.Alg(), method.CurveBits))
	}
	if o.signingKey != nil {
		if _, err := o.method.Sign("", o.signingKey); err != nil {
			all = append(all, fmt.Sprintf("priv-key cannot sign with %s, so every login fails: %v", o.method.Alg(), err))
		}
	}
	return all
}

func (o *jwtOptions) unused(values map[string]string) (all []string) {
	if _, shared := o.method.(*jwt.SigningMethodHMAC); shared && values["pub-key"] != "" {
		all = append(all, "pub-key has no effect, because "+o.method.Alg()+" verifies with the secret in priv-key")
	}
	if o.signingKey == nil && values["ttl"] != "" {
		all = append(all, "ttl has no effect, because without priv-key the member issues no token")
	}
	return all
}

func loadJWTOptions(values map[string]string) (*jwtOptions, error) {
	ttl, err := time.ParseDuration(cmp.Or(values["ttl"], "0"))
	if err != nil {
		return nil, fmt.Errorf("%w: ttl=%s is not a duration such as 10m", errTokenOptions, values["ttl"])
	}
	private, err := readKeyFile(values["priv-key"])
	if err != nil {
		return nil, fmt.Errorf("%w: priv-key: %w", errTokenOptions, err)
	}
	public, err := readKeyFile(values["pub-key"])
	if err != nil {
		return nil, fmt.Errorf("%w: pub-key: %w", errTokenOptions, err)
	}
	o := &jwtOptions{method: jwt.GetSigningMethod(values["sign-method"]), ttl: cmp.Or(ttl, tokenTTLDefault)}
	if err := o.setKeys(private, public); err != nil {
		return nil, err
	}
	return o, nil
}

func readKeyFile(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	data, err := io.ReadAll(io.LimitReader(file, keyFileBytesMax+1))
	if len(data) > keyFileBytesMax {
		return nil, fmt.Errorf("%s is larger than %d bytes", path, keyFileBytesMax)
	}
	return data, err
}

func (o *jwtOptions) setKeys(private, public []byte) error {
	switch method := o.method.(type) {
	case *jwt.SigningMethodHMAC:
		if len(private) == 0 {
			return fmt.Errorf("%w: %s needs the shared secret in priv-key", errMissingKey, method.Alg())
		}
		o.signingKey, o.verifyingKey = private, private
		return nil
	case *jwt.SigningMethodRSA, *jwt.SigningMethodRSAPSS:
		return setKeyPair(o, private, public, jwt.ParseRSAPrivateKeyFromPEM, jwt.ParseRSAPublicKeyFromPEM)
	case *jwt.SigningMethodEd25519:
		return setKeyPair(o, private, public, jwt.ParseEdPrivateKeyFromPEM, jwt.ParseEdPublicKeyFromPEM)
	case *jwt.SigningMethodECDSA:
		return setKeyPair(o, private, public, jwt.ParseECPrivateKeyFromPEM, jwt.ParseECPublicKeyFromPEM)
	}
	return fmt.Errorf("%w: sign-method must be EdDSA, or RS, PS, ES or HS followed by 256, 384 or 512", errTokenOptions)
}

// setKeyPair parses the PEM keys of an asymmetric signing method, and stores them in o. Either private or public may be
// empty, but not both.
func setKeyPair[Private crypto.PrivateKey, Public crypto.PublicKey](o *jwtOptions, private, public []byte,
	parsePrivate func([]byte) (Private, error), parsePublic func([]byte) (Public, error)) error {
	if len(private) == 0 && len(public) == 0 {
		return fmt.Errorf("%w: give priv-key, or pub-key to only verify tokens", errMissingKey)
	}
	if len(public) > 0 {
		key, err := parsePublic(public)
		if err != nil {
			return fmt.Errorf("pub-key is not a public key for %s: %w", o.method.Alg(), err)
		}
		o.verifyingKey = key
	}
	if len(private) == 0 {
		return nil
	}
	key, err := parsePrivate(private)
	if err != nil {
		return fmt.Errorf("priv-key is not a private key for %s: %w", o.method.Alg(), err)
	}
	// All keys of the standard library have these methods.
	derived := crypto.PrivateKey(key).(crypto.Signer).Public()
	if o.verifyingKey != nil && !derived.(interface{ Equal(crypto.PublicKey) bool }).Equal(o.verifyingKey) {
		return errKeyMismatch
	}
	o.signingKey, o.verifyingKey = key, derived
	return nil
}
