package certs

import "troupe/cmd/internal/pemfile"

// The fingerprints that are no hash.
const (
	fingerprintNone     = pemfile.EmptyFingerprint
	fingerprintUnloaded = "unreadable"
)

// Fingerprints describes whom the side admits, by the flag that decides it. Members that admit the same callers have
// the same values, however their files are named, ordered or encoded. A renewed CA or a reissued list changes nothing.
func (s *Set) Fingerprints() map[string]string {
	required := "not required"
	if s.cfg.listensWithTLS() && s.cfg.VerifiesClients() {
		required = "required"
	}
	found := map[string]string{s.cfg.Side.flag("client-cert-auth"): required}
	if required != "required" { // then no file keeps anybody out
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
