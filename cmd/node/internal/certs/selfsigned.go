package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/rs/zerolog"
)

// autoYearsMax keeps the expiry date within the four digits that X.509 has for the year.
const autoYearsMax = 5000

func (c *Config) autoCertFile() string { return filepath.Join(c.AutoDir, "cert.pem") }
func (c *Config) autoKeyFile() string  { return filepath.Join(c.AutoDir, "key.pem") }

// ensureSelfSigned creates a self-signed certificate and its key in AutoDir, unless that directory already has a pair
// that has not expired.
func (c *Config) ensureSelfSigned(now time.Time, log zerolog.Logger) error {
	switch pair, err := tls.LoadX509KeyPair(c.autoCertFile(), c.autoKeyFile()); {
	case err == nil && now.Before(pair.Leaf.NotAfter):
		return nil
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w; delete %s to get a new certificate", err, c.AutoDir)
	}
	cert, key, err := c.generate(now)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(c.AutoDir, 0o700); err != nil {
		return err
	}
	// The certificate is removed first and written last, so that a crash leaves no mismatched pair.
	if err := os.Remove(c.autoCertFile()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := writePEM(c.autoKeyFile(), "EC PRIVATE KEY", key); err != nil {
		return err
	}
	if err := writePEM(c.autoCertFile(), "CERTIFICATE", cert); err != nil {
		return err
	}
	log.Info().Str("file", c.autoCertFile()).Msg("created a self-signed certificate")
	return nil
}

// generate returns a new self-signed certificate and its private key, both in DER. The certificate covers the hosts of
// this side's listen URLs and advertised URLs.
func (c *Config) generate(now time.Time) (cert, key []byte, err error) {
	template := &x509.Certificate{
		Subject:   pkix.Name{Organization: []string{"etcd"}},
		NotBefore: now, NotAfter: now.UTC().AddDate(0, 0, 365*int(min(c.AutoYears, autoYearsMax))),
		KeyUsage:    x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		IsCA:        true, BasicConstraintsValid: true,
	}
	var hosts []string
	for _, u := range slices.Concat(c.Listen, c.Advertise) {
		hosts = append(hosts, u.Hostname())
	}
	slices.Sort(hosts)
	for _, host := range slices.Compact(hosts) {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else if host != "" {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	if cert, err = x509.CreateCertificate(rand.Reader, template, template, private.Public(), private); err != nil {
		return nil, nil, err
	}
	key, err = x509.MarshalECPrivateKey(private)
	return cert, key, err
}

func writePEM(path, blockType string, der []byte) error {
	f, err := os.OpenFile(path+".tmp", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(pem.Encode(f, &pem.Block{Type: blockType, Bytes: der}), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}
