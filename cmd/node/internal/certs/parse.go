package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"troupe/cmd/internal/pemfile"
	"troupe/cmd/node/internal/revocations"
)

// material is the parsed content of a key pair, a CA bundle or a CRL. It is immutable.
type material struct {
	certificates []*x509.Certificate // the chain of a key pair, or the CAs of a bundle
	pair         tls.Certificate
	pool         *x509.CertPool
	lists        []*crl
	revoked      revoked
	skipped      error // describes the parts of the file that could not be parsed
}

// parsePair parses a certificate chain and its key.
func parsePair(contents [][]byte) (*material, error) {
	pair, chain, err := pemfile.ParsePair(contents[0], contents[1])
	return &material{certificates: chain.List, pair: pair, skipped: chain.Skipped}, err
}

func parseBundle(contents [][]byte) (*material, error) {
	bundle, err := pemfile.ParseBundle(contents[0])
	return &material{certificates: bundle.List, pool: bundle.Pool(), skipped: bundle.Skipped}, err
}

// parseCRL parses one or more revocation lists in DER or PEM. As in etcd, it checks neither their signatures nor their
// dates, and it tolerates arbitrary bytes after a list in DER.
func parseCRL(contents [][]byte) (*material, error) {
	der := contents[0]
	blocks, damaged, err := pemfile.Decode(der)
	if damaged {
		return nil, fmt.Errorf("a PEM block is %w", pemfile.ErrDamaged)
	}
	isPEM := err == nil
	if isPEM {
		der = nil
		for _, block := range blocks {
			if block.Type == "X509 CRL" {
				der = append(der, block.Bytes...)
			}
		}
	}
	m := &material{revoked: revoked{}}
	for first := true; first || len(bytes.TrimSpace(der)) > 0; first = false {
		list, err := x509.ParseRevocationList(der)
		if err != nil && (first || isPEM) {
			return nil, fmt.Errorf("not a version 2 CRL in DER or PEM (`openssl ca` writes version 1 unless its "+
				"configuration sets crlnumber): %w", err)
		}
		if err != nil {
			m.skipped = fmt.Errorf("the last %d bytes are %w: %w", len(der), pemfile.ErrDamaged, err)
			break
		}
		header := &crl{list, revocations.CoverageOf(list), list.Issuer.String()}
		m.lists = append(m.lists, header)
		for _, entry := range list.RevokedCertificateEntries {
			number := entry.SerialNumber.Text(16)
			m.revoked[number] = append(m.revoked[number], header)
		}
		list.RevokedCertificateEntries = nil
		list.RevokedCertificates = nil //nolint:staticcheck // the parser fills it too, and it takes as much memory
		der = der[len(list.Raw):]
	}
	return m, nil
}

// checkComplete returns an error if a part of the file was truncated or corrupt.
func (m *material) checkComplete() error {
	if errors.Is(m.skipped, pemfile.ErrDamaged) {
		return m.skipped
	}
	return nil
}
