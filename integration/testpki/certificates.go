package testpki

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net"
	"time"
)

// validity is how far the default validity period extends before and after now.
const validity = 365 * 24 * time.Hour

// Spec describes a leaf certificate.
type Spec struct {
	CN string
	// Hosts are the subject alternative names: IP addresses or DNS names.
	Hosts []string
	// Usage is the only extended key usage. Zero means both server and client authentication.
	Usage x509.ExtKeyUsage
	// NotBefore and NotAfter default to a year ago and a year from now.
	NotBefore, NotAfter time.Time
}

// Local describes a server and client certificate for 127.0.0.1. It has no DNS name, so checking it needs no lookup.
func Local(cn string) Spec { return Spec{CN: cn, Hosts: []string{"127.0.0.1"}} }

// Leaf is a certificate with its key.
type Leaf struct {
	Cert  *x509.Certificate
	key   *ecdsa.PrivateKey
	chain [][]byte // Cert and its intermediates, in DER
}

// CA is a certificate authority. It is safe for concurrent use.
type CA Leaf

// NewCA returns a self-signed CA.
func NewCA(name string) *CA {
	key, template := newKey(), caTemplate(name)
	return &CA{Cert: (&CA{Cert: template, key: key}).sign(template, key).Cert, key: key}
}

// Intermediate returns a subordinate CA. Its leaves present it in their chain.
func (ca *CA) Intermediate(name string) *CA { return (*CA)(ca.sign(caTemplate(name), newKey())) }

// Issue returns a certificate with a new key and a random serial number.
func (ca *CA) Issue(s Spec) *Leaf {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: s.CN}, NotBefore: s.NotBefore, NotAfter: s.NotAfter,
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	if s.Usage != 0 {
		template.ExtKeyUsage = []x509.ExtKeyUsage{s.Usage}
	}
	for _, host := range s.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return ca.sign(template, newKey())
}

// CRL returns a revocation list in DER, the encoding that etcd reads.
func (ca *CA) CRL(revoked ...*x509.Certificate) []byte {
	now := time.Now()
	list := &x509.RevocationList{Number: big.NewInt(now.UnixNano()), ThisUpdate: now, NextUpdate: now.Add(validity)}
	for _, cert := range revoked {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries,
			x509.RevocationListEntry{SerialNumber: cert.SerialNumber, RevocationTime: now})
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, ca.Cert, ca.key)
	must(err)
	return der
}

// ClientConfig returns a configuration that trusts the CAs and presents the leaf, whichever CAs the server asks for.
// A nil leaf presents no certificate.
func (l *Leaf) ClientConfig(trusted ...*CA) *tls.Config {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	for _, ca := range trusted {
		config.RootCAs.AddCert(ca.Cert)
	}
	if l != nil {
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return l.TLS(), nil }
	}
	return config
}

// TLS returns the chain and key for crypto/tls.
func (l *Leaf) TLS() *tls.Certificate {
	return &tls.Certificate{Certificate: l.chain, PrivateKey: l.key, Leaf: l.Cert}
}

func (ca *CA) sign(template *x509.Certificate, key *ecdsa.PrivateKey) *Leaf {
	template.NotBefore = cmp.Or(template.NotBefore, time.Now().Add(-validity))
	template.NotAfter = cmp.Or(template.NotAfter, time.Now().Add(validity))
	der, err := x509.CreateCertificate(rand.Reader, template, ca.Cert, key.Public(), ca.key)
	must(err)
	cert, err := x509.ParseCertificate(der)
	must(err)
	return &Leaf{Cert: cert, key: key, chain: append([][]byte{der}, ca.chain...)}
}

func caTemplate(name string) *x509.Certificate {
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
}

func newKey() *ecdsa.PrivateKey {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)
	return key
}

func must(err error) {
	if err != nil {
		panic("testpki: " + err.Error())
	}
}
