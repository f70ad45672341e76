package testpki

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
)

// Files are the paths of a certificate, its key and a bundle of trusted CAs.
type Files struct{ Cert, Key, CA string }

// Write stores the leaf and the trusted CAs in dir, which it creates if necessary.
func (l *Leaf) Write(dir string, trusted ...*CA) (Files, error) {
	f := Files{Cert: filepath.Join(dir, "tls.crt"), Key: filepath.Join(dir, "tls.key"), CA: filepath.Join(dir, "ca.crt")}
	return f, errors.Join(os.MkdirAll(dir, 0o700), f.SetLeaf(l), f.SetTrusted(trusted...))
}

// SetLeaf replaces the certificate, then the key.
func (f Files) SetLeaf(l *Leaf) error {
	return errors.Join(Replace(f.Cert, l.CertPEM()), Replace(f.Key, l.KeyPEM()))
}

// SetTrusted replaces the CA bundle.
func (f Files) SetTrusted(trusted ...*CA) error {
	var bundle [][]byte
	for _, ca := range trusted {
		bundle = append(bundle, ca.Cert.Raw)
	}
	return Replace(f.CA, encode("CERTIFICATE", bundle...))
}

// ServerFlags returns the flags for mutual TLS on the client and peer ports.
func (f Files) ServerFlags() []string {
	return []string{
		"--cert-file", f.Cert, "--key-file", f.Key, "--trusted-ca-file", f.CA, "--client-cert-auth",
		"--peer-cert-file", f.Cert, "--peer-key-file", f.Key, "--peer-trusted-ca-file", f.CA, "--peer-client-cert-auth",
	}
}

// ClientFlags returns the flags for etcdctl, etcd's benchmark tool and curl. The zero Files has none.
func (f Files) ClientFlags() []string {
	if f == (Files{}) {
		return nil
	}
	return []string{"--cert", f.Cert, "--key", f.Key, "--cacert", f.CA}
}

// CertPEM returns the certificate followed by its intermediates.
func (l *Leaf) CertPEM() []byte { return encode("CERTIFICATE", l.chain...) }

// KeyPEM returns the private key.
func (l *Leaf) KeyPEM() []byte {
	der, err := x509.MarshalPKCS8PrivateKey(l.key)
	must(err)
	return encode("PRIVATE KEY", der)
}

// Replace writes a file atomically.
func Replace(path string, data []byte) error {
	if err := os.WriteFile(path+".new", data, 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

func encode(kind string, blocks ...[]byte) (text []byte) {
	for _, der := range blocks {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})...)
	}
	return text
}
