//go:build compat

package discovery

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"troupe/integration/harness"
)

// selfSigned writes a certificate that is its own CA and serves both ends of a loopback connection.
func selfSigned(t *testing.T) (certFile, keyFile string) {
	t.Helper()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true,
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return writePEM(t, "CERTIFICATE", certificate), writePEM(t, "PRIVATE KEY", private)
}

func writePEM(t *testing.T, kind string, data []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file.pem")
	if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: data}), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestServiceWithTLSAndAuthentication(t *testing.T) {
	harness.TroupeOnly(t, "the test reads troupe's log")
	t.Parallel()
	const password = "correct-horse"
	cert, key := selfSigned(t)
	endpoint := "https://" + harness.New(t, harness.Options{}).Endpoint() // only reserves a port
	service := harness.New(t, harness.Options{Kind: harness.Etcd})
	service.SetArgs("--listen-client-urls", service.URL+","+endpoint, "--cert-file", cert, "--key-file", key,
		"--trusted-ca-file", cert, "--bcrypt-cost=4")
	service.Start(t)
	service.MustCtl(t, "put", sizeKey, "1")
	service.MustCtl(t, "user", "add", "root:"+password)
	service.MustCtl(t, "auth", "enable")
	with := func(more ...string) []string {
		return flags(endpoint, append(more, "--discovery-cert", cert, "--discovery-key", key)...)
	}

	untrusting := launch(t, with("--discovery-user=root:"+password))
	waitLog(t, untrusting, "certificate signed by unknown authority")
	untrusting.Terminate(t)
	for _, s := range []*harness.Server{
		untrusting,
		wantRefusal(t, with("--discovery-insecure-skip-tls-verify"), "user name is empty"),
		wantRefusal(t, with("--discovery-cacert", cert, "--discovery-user=root:not-"+password), "authentication failed"),
		harness.Start(t, harness.Options{
			Args: with("--discovery-cacert", cert, "--discovery-user=root"),
			Env:  []string{"ETCD_DISCOVERY_PASSWORD=" + password},
		}),
	} {
		if s.Log().Contains(password) {
			t.Errorf("the password is in the log: %q", s.Log().Lines())
		}
	}
}
