package cli

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"strings"
)

// UserName returns the user that this client acts as: the name from --user, or else the name in the token of
// --auth-jwt-token, or else the certificate's common name. It returns "" if there is no name, or if the token is not a
// JWT. It verifies neither the token nor the certificate.
func (e *Env) UserName() string {
	if e.user != "" {
		return e.user
	}
	if e.token != "" {
		return nameInToken(e.token)
	}
	config, err := e.tlsConfig()
	if err != nil || len(config.Certificates) == 0 {
		return ""
	}
	leaf, err := x509.ParseCertificate(config.Certificates[0].Certificate[0])
	if err != nil {
		return ""
	}
	return leaf.Subject.CommonName
}

func nameInToken(token string) string {
	_, rest, _ := strings.Cut(token, ".")
	encoded, _, _ := strings.Cut(rest, ".")
	payload, err := base64.RawURLEncoding.DecodeString(encoded)
	var claims struct{ Username string }
	if err != nil || json.Unmarshal(payload, &claims) != nil {
		return ""
	}
	return claims.Username
}
