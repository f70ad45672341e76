package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
)

const pemBegin = "-----BEGIN"

// material is the parsed content of a key pair, a CA bundle or a CRL. It is immutable.
type material struct {
	certificates []*x509.Certificate // of a pair or a bundle
	pair         tls.Certificate
	pool         *x509.CertPool
	revoked      map[string][]string // the issuers that revoked it, by serial number in hexadecimal
}

// decodePEM returns the blocks of some types. pem.Decode skips damaged blocks, which would make a half-written bundle
// look like a shorter one, so every block that begins must also decode.
func decodePEM(data []byte, types ...string) (blocks [][]byte, _ error) {
	begun := 0
	for line := range bytes.Lines(data) {
		if bytes.HasPrefix(line, []byte(pemBegin)) || bytes.HasPrefix([]byte(pemBegin), line) {
			begun++
		}
	}
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		begun--
		if slices.Contains(types, block.Type) {
			blocks = append(blocks, block.Bytes)
		}
	}
	switch {
	case begun > 0:
		return nil, errors.New("a PEM block is truncated or damaged")
	case len(blocks) == 0:
		return nil, fmt.Errorf("found no PEM block of type %s", types[0])
	}
	return blocks, nil
}

func parseCertificates(data []byte, types ...string) ([]*x509.Certificate, error) {
	blocks, err := decodePEM(data, types...)
	if err != nil {
		return nil, err
	}
	certificates := make([]*x509.Certificate, len(blocks))
	for i, der := range blocks {
		if certificates[i], err = x509.ParseCertificate(der); err != nil {
			return nil, fmt.Errorf("certificate %d: %w", i+1, err)
		}
	}
	return certificates, nil
}

// parsePair parses a certificate chain and its key.
func parsePair(contents [][]byte) (*material, error) {
	chain, err := parseCertificates(contents[0], "CERTIFICATE")
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(contents[0], contents[1])
	if err != nil && bytes.Contains(contents[1], []byte("ENCRYPTED")) {
		return nil, errors.New("the private key is encrypted: remove its passphrase with `openssl pkey`")
	}
	return &material{certificates: chain, pair: pair}, err
}

func parseBundle(contents [][]byte) (*material, error) {
	certificates, err := parseCertificates(contents[0], "CERTIFICATE", "X509 CERTIFICATE")
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	for _, c := range certificates {
		pool.AddCert(c)
	}
	return &material{certificates: certificates, pool: pool}, nil
}

// parseCRL parses one or more lists in DER or PEM. As in etcd, their signatures and dates are not checked.
func parseCRL(contents [][]byte) (*material, error) {
	der := contents[0]
	if bytes.Contains(der, []byte(pemBegin)) {
		blocks, err := decodePEM(der, "X509 CRL")
		if err != nil {
			return nil, err
		}
		der = bytes.Join(blocks, nil)
	}
	revoked := map[string][]string{}
	for {
		list, err := x509.ParseRevocationList(der)
		if err != nil {
			return nil, fmt.Errorf("not a version 2 CRL in DER or PEM (`openssl ca` writes version 1 unless its "+
				"configuration sets crlnumber): %w", err)
		}
		issuer := list.Issuer.String()
		for _, entry := range list.RevokedCertificateEntries {
			number := entry.SerialNumber.Text(16)
			revoked[number] = append(revoked[number], issuer)
		}
		if der = der[len(list.Raw):]; len(bytes.TrimSpace(der)) == 0 {
			return &material{revoked: revoked}, nil
		}
	}
}
