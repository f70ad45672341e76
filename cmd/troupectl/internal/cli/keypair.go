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

// keyPair is the client's certificate and key. A mirror, a watch or the console can outlive the certificate with which
// it started, so each handshake reads the files again, as in etcdctl.
type keyPair struct {
	warnings io.Writer

	mu         sync.Mutex
	chain, key pemSource
	lastGood   *tls.Certificate
	// failing limits the warnings to one until the files are usable again.
	failing bool
}

// load needs mu once handshakes have begun.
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

// current returns the last good pair while the files are unusable, as in the middle of a renewal. It ignores which CAs
// the member asks for, so that the member's log says what is wrong with the certificate.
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

// pemSource is a file with what it held when it was last read.
type pemSource struct {
	path    string
	content []byte
}

// refresh reads a pipe only once, because a second read would find it empty, or wait for a writer.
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
