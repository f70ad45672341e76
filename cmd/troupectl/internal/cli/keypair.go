package cli

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"os"
	"sync"

	"troupe/cmd/internal/pemfile"
)

// keyPair holds the client's certificate and key. A long-running command, such as a mirror, a watch or the web console,
// can outlive the certificate with which it started. So each TLS handshake reads the files again, as in etcdctl.
type keyPair struct {
	warnings io.Writer

	mu         sync.Mutex
	chain, key pemSource
	lastGood   *tls.Certificate
	// failing is set while the files are unusable, so that only the first failure prints a warning.
	failing bool
}

// load reads the certificate and the key, and stores them in lastGood if they are usable. Once TLS handshakes have
// begun, the caller must hold mu.
func (p *keyPair) load() (pemfile.Certificates, error) {
	if err := cmp.Or(p.chain.refresh(), p.key.refresh()); err != nil {
		return pemfile.Certificates{}, err
	}
	pair, chain, err := pemfile.ParsePair(p.chain.content, p.key.content)
	if err == nil {
		p.lastGood = &pair
	}
	return chain, err
}

// current reloads the certificate and the key for a TLS handshake. While the files are unusable, as in the middle of a
// renewal, it returns the last usable pair. It sends the certificate even if the member asks for other CAs, so that the
// member's log shows what is wrong with the certificate.
func (p *keyPair) current(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, err := p.load()
	if err != nil && !p.failing {
		fmt.Fprintf(p.warnings, "Warning: %s with %s: %v; still using the certificate that was read before\n",
			p.chain.path, p.key.path, err)
	}
	p.failing = err != nil
	return p.lastGood, nil
}

// pemSource is a PEM file's path, with the content that was last read from it.
type pemSource struct {
	path    string
	content []byte
}

// refresh reads the file again. A pipe, or any other file that is not regular, is read only once, because a second read
// would find it empty or would wait for a writer.
func (s *pemSource) refresh() error {
	info, err := os.Stat(s.path)
	if err == nil && !info.Mode().IsRegular() && s.content != nil {
		return nil
	}
	content, err := pemfile.Read(s.path)
	if err == nil {
		s.content = content
	}
	return err
}
