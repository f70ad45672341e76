package harness

import (
	"cmp"
	"crypto/x509"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"troupe/integration/testpki"
)

// useTLS issues the certificates of the server and its clients, and switches both URLs to https.
func (s *Server) useTLS(ca *testpki.CA) (err error) {
	if s.certDir, err = os.MkdirTemp("", "troupe-certs-"); err != nil {
		return err
	}
	if s.Certs, err = ca.Issue(testpki.Local("member")).Write(s.certDir, ca); err != nil {
		return err
	}
	client := ca.Issue(testpki.Spec{CN: "client", Usage: x509.ExtKeyUsageClientAuth})
	s.TLS = client.ClientConfig(ca)
	s.URL, s.PeerURL = strings.Replace(s.URL, "http:", "https:", 1), strings.Replace(s.PeerURL, "http:", "https:", 1)
	if s.options.TunedEtcd && s.Kind == Etcd {
		second, err := reservePort()
		if err != nil {
			return err
		}
		s.ports = append(s.ports, second)
		s.httpURL = strings.Replace(second.url(), "http:", "https:", 1)
	}
	s.ClientCerts, err = client.Write(filepath.Join(s.certDir, "client"), ca)
	return err
}

// Credentials returns the gRPC transport credentials for the client port.
func (s *Server) Credentials() credentials.TransportCredentials {
	if s.TLS == nil {
		return insecure.NewCredentials()
	}
	return credentials.NewTLS(s.TLS)
}

// HTTPURL returns the URL of the pages, such as /metrics.
func (s *Server) HTTPURL() string { return cmp.Or(s.httpURL, s.URL) }

// HTTPClient returns an HTTP/1.1 client for the server. It opens a connection for each request.
func (s *Server) HTTPClient() *http.Client {
	return &http.Client{Transport: &http.Transport{TLSClientConfig: s.TLS.Clone(), DisableKeepAlives: true}}
}
