package certs

import "troupe/cmd/internal/pemfile"

// Special fingerprints, for a file that is not configured or has no entries, and for a file that could not be loaded.
const (
	fingerprintNone     = pemfile.EmptyFingerprint
	fingerprintUnloaded = "unreadable"
)

// Fingerprints summarizes which callers the TLS settings for clients, or those for peers, admit. It maps the flags for
// client certificate authentication, the CA file and the CRL file to a short description or hash. It does not cover the
// flags that allow only certain names. Members with the same CAs and revocations have the same values, no matter how
// their files are named, ordered or encoded. Renewing a CA with the same name and key, or reissuing a CRL with the same
// entries, changes no value.
func (s *Set) Fingerprints() map[string]string {
	required := "not required"
	if s.cfg.listensWithTLS() && s.cfg.VerifiesClients() {
		required = "required"
	}
	found := map[string]string{s.cfg.Side.flag("client-cert-auth"): required}
	if required != "required" { // without client certificates, the CA file and the CRL reject no caller
		return found
	}
	for _, u := range s.cfg.Listen {
		if !IsTLS(u) {
			found[s.cfg.Side.flag("client-cert-auth")] = "required except on URLs without TLS"
		}
	}
	found[s.cfg.Side.flag("trusted-ca-file")] = s.ca.fingerprint()
	found[s.cfg.Side.flag("crl-file")] = s.crl.fingerprint()
	return found
}

// fingerprint is a short hash of the CAs or the revoked certificates in use. s may be nil.
func (s *source) fingerprint() string {
	if s == nil {
		return fingerprintNone
	}
	m := s.loaded()
	if m == nil {
		return fingerprintUnloaded
	}
	var items []string
	for _, ca := range m.certificates {
		items = append(items, string(ca.RawSubject)+string(ca.RawSubjectPublicKeyInfo))
	}
	for serial, lists := range m.revoked {
		for _, list := range lists {
			items = append(items, pemfile.RevokedItem(serial, list.issuer))
		}
	}
	return pemfile.Fingerprint(items)
}
