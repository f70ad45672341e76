package clusterdir

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"slices"
	"time"

	"troupe/cmd/internal/pemfile"
)

const (
	// AuthorityDays is how long a CA is valid.
	AuthorityDays = 3650
	// clockSkew is how far certificates are backdated, so that a host whose clock is behind accepts them.
	clockSkew = time.Hour
)

// authority is a CA. Its files are STEM.crt, STEM.key, the revocation list STEM.crl, and STEM.issued, which contains
// every certificate that the CA has signed.
type authority struct {
	stem        string
	certificate *x509.Certificate
	// issued begins with the CA's own certificate, and ends with the newest.
	issued []*x509.Certificate
	crl    *x509.RevocationList
}

func createAuthority(stem, name string, now time.Time) (*authority, error) {
	key, err := createKey(stem + ".key")
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: name},
		NotBefore: now.Add(-clockSkew), NotAfter: now.AddDate(0, 0, AuthorityDays),
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		IsCA:     true, BasicConstraintsValid: true, MaxPathLenZero: true,
	}
	a := &authority{stem: stem, certificate: template, crl: &x509.RevocationList{Number: new(big.Int)}}
	if a.certificate, err = a.signAndRecord(template, key.Public(), key); err != nil {
		return nil, err
	}
	if err := writeFile(stem+".crt", encodeCertificates(a.certificate), publicMode); err != nil {
		return nil, err
	}
	return a, a.revoke(nil, now)
}

// openAuthority reads a CA's certificates and revocation list. It does not read the private key, so that certificates
// can be listed without that key.
func openAuthority(stem string) (*authority, error) {
	issued, err := pemfile.ReadBundle(stem + ".issued")
	if err = cmp.Or(err, issued.Skipped); err != nil {
		return nil, fmt.Errorf("%s.issued: %w", stem, err)
	}
	a := &authority{stem: stem, certificate: issued.List[0], issued: issued.List}
	if a.crl, err = a.readCRL(); err != nil {
		return nil, fmt.Errorf("%s.crl: %w", stem, err)
	}
	return a, nil
}

func (a *authority) readCRL() (*x509.RevocationList, error) {
	data, err := pemfile.Read(a.stem + ".crl")
	if err != nil {
		return nil, err
	}
	blocks, _, err := pemfile.Decode(data)
	if err != nil {
		return nil, err
	}
	crl, err := x509.ParseRevocationList(blocks[0].Bytes)
	if err != nil {
		return nil, err
	}
	return crl, crl.CheckSignatureFrom(a.certificate)
}

// signer reads the CA's private key. It fails if the CA has expired.
func (a *authority) signer(now time.Time) (crypto.Signer, error) {
	if now.After(a.certificate.NotAfter) {
		return nil, fmt.Errorf(`%s.crt expired on %s; see "Rotate a CA" in docs/security.md`, a.stem,
			a.certificate.NotAfter.Format(time.DateOnly))
	}
	data, err := pemfile.Read(a.stem + ".key")
	if err != nil {
		return nil, fmt.Errorf("the CA's key is needed: %w", err)
	}
	pair, _, err := pemfile.ParsePair(encodeCertificates(a.certificate), data)
	if err != nil {
		return nil, fmt.Errorf("%s.key: %w", a.stem, err)
	}
	return pair.PrivateKey.(crypto.Signer), nil // every key that crypto/tls parses is a crypto.Signer
}

// issue signs a certificate that is valid for the given days, but no longer than the CA itself.
func (a *authority) issue(template *x509.Certificate, public crypto.PublicKey, now time.Time, days int,
) (*x509.Certificate, error) {
	key, err := a.signer(now)
	if err != nil {
		return nil, err
	}
	template.NotBefore = now.Add(-clockSkew)
	template.NotAfter = now.AddDate(0, 0, days)
	if template.NotAfter.After(a.certificate.NotAfter) {
		template.NotAfter = a.certificate.NotAfter
	}
	return a.signAndRecord(template, public, key)
}

// signAndRecord signs a certificate and adds it to STEM.issued before returning it. So every certificate in use is on
// record, and can be revoked.
func (a *authority) signAndRecord(template *x509.Certificate, public crypto.PublicKey, key crypto.Signer,
) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, a.certificate, public, key)
	if err != nil {
		return nil, err
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	a.issued = append(a.issued, certificate)
	return certificate, writeFile(a.stem+".issued", encodeCertificates(a.issued...), publicMode)
}

// revoke signs and writes a new revocation list, with the previous entries and the given certificates.
func (a *authority) revoke(certificates []*x509.Certificate, now time.Time) error {
	key, err := a.signer(now)
	if err != nil {
		return err
	}
	next := &x509.RevocationList{
		Number:     new(big.Int).Add(cmp.Or(a.crl.Number, new(big.Int)), big.NewInt(1)),
		ThisUpdate: now.Add(-clockSkew), NextUpdate: a.certificate.NotAfter,
		RevokedCertificateEntries: a.crl.RevokedCertificateEntries,
	}
	for _, c := range certificates {
		if !listsSerial(next, c) {
			entry := x509.RevocationListEntry{SerialNumber: c.SerialNumber, RevocationTime: now}
			next.RevokedCertificateEntries = append(next.RevokedCertificateEntries, entry)
		}
	}
	if next.Raw, err = x509.CreateRevocationList(rand.Reader, next, a.certificate, key); err != nil {
		return err
	}
	a.crl = next
	return writeFile(a.stem+".crl", a.encodeCRL(), publicMode)
}

func (a *authority) revoked(c *x509.Certificate) bool { return listsSerial(a.crl, c) }

func listsSerial(crl *x509.RevocationList, c *x509.Certificate) bool {
	return slices.ContainsFunc(crl.RevokedCertificateEntries, func(entry x509.RevocationListEntry) bool {
		return entry.SerialNumber.Cmp(c.SerialNumber) == 0
	})
}

func (a *authority) encodeCRL() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: a.crl.Raw})
}

func encodeCertificates(certificates ...*x509.Certificate) (data []byte) {
	for _, c := range certificates {
		data = append(data, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return data
}

func createKey(path string) (crypto.Signer, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return key, writeFile(path, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), secretMode)
}
