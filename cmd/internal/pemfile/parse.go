package pemfile

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
)

const typeCertificate = "CERTIFICATE"

var errBlockDamaged = fmt.Errorf("a PEM block is %w", ErrDamaged)

// Certificates holds the certificates of a PEM file that could be parsed.
type Certificates struct {
	// List has at least one certificate.
	List []*x509.Certificate
	// Skipped describes the blocks of the file that were left out of List because of a problem. It is nil if there are
	// none.
	Skipped error
}

// Pool returns a pool of all the certificates.
func (c Certificates) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	for _, certificate := range c.List {
		pool.AddCert(certificate)
	}
	return pool
}

// ParseBundle parses a CA file. As in etcd, it accepts every PEM block that contains exactly one certificate, whatever
// the block's label. It skips a TRUSTED CERTIFICATE block that has OpenSSL trust settings, because those settings may
// forbid the purpose for which troupe would trust the certificate.
func ParseBundle(data []byte) (Certificates, error) {
	blocks, damaged, err := Decode(data)
	if err != nil {
		return Certificates{}, err
	}
	var c Certificates
	if damaged {
		c.Skipped = errBlockDamaged
	}
	for i, block := range blocks {
		switch certificate, err := x509.ParseCertificate(block.Bytes); {
		case err == nil:
			c.List = append(c.List, certificate)
		case block.Type == "TRUSTED CERTIFICATE" && hasTrailingData(block.Bytes):
			c.Skipped = errors.Join(c.Skipped, fmt.Errorf("block %d has OpenSSL trust settings, which are not supported; "+
				"to trust the certificate for every purpose, rewrite it with `openssl x509`", i+1))
		case slices.Contains([]string{typeCertificate, "X509 CERTIFICATE", "TRUSTED CERTIFICATE"}, block.Type):
			c.Skipped = errors.Join(c.Skipped, fmt.Errorf("block %d is %w: %w", i+1, ErrDamaged, err))
		}
	}
	if len(c.List) == 0 {
		return Certificates{}, cmp.Or(c.Skipped, noCertificate(blocks[0].Type))
	}
	return c, nil
}

func hasTrailingData(der []byte) bool {
	rest, err := asn1.Unmarshal(der, new(asn1.RawValue))
	return err == nil && len(rest) > 0
}

func noCertificate(firstType string) error {
	return fmt.Errorf("found no PEM block of type %s; the first has the type %.64q", typeCertificate, firstType)
}

// ParsePair parses a certificate chain and its private key. The first certificate must be parseable. As in etcd, a
// later certificate that Go cannot parse stays in the tls.Certificate and is sent in handshakes, because the TLS
// library at the other end may be able to parse it.
func ParsePair(chain, key []byte) (tls.Certificate, Certificates, error) {
	c, err := parseChain(chain)
	if err != nil {
		return tls.Certificate{}, Certificates{}, fmt.Errorf("certificate: %w", err)
	}
	if _, _, err := Decode(key); err != nil {
		return tls.Certificate{}, Certificates{}, fmt.Errorf("private key: %w", err)
	}
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil && bytes.Contains(key, []byte("ENCRYPTED")) {
		err = errors.New("the private key is encrypted: remove its passphrase with `openssl pkey`")
	}
	return pair, c, err
}

func parseChain(data []byte) (c Certificates, _ error) {
	blocks, damaged, err := Decode(data)
	if err != nil {
		return c, err
	}
	if damaged {
		c.Skipped = errBlockDamaged
	}
	for i, block := range blocks {
		if block.Type != typeCertificate {
			continue
		}
		switch certificate, err := x509.ParseCertificate(block.Bytes); {
		case err == nil:
			c.List = append(c.List, certificate)
		case len(c.List) == 0:
			return c, fmt.Errorf("block %d: %w", i+1, err)
		default:
			c.Skipped = errors.Join(c.Skipped, fmt.Errorf("block %d is %w: %w", i+1, ErrDamaged, err))
		}
	}
	if len(c.List) == 0 {
		return c, noCertificate(blocks[0].Type)
	}
	return c, nil
}
