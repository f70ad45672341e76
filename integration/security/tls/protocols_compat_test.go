//go:build compat

package tls

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

func onBoth(t *testing.T, name string, test func(*testing.T, harness.Kind)) {
	for _, kind := range []harness.Kind{harness.Etcd, harness.Troupe} {
		t.Run(kind.String()+" "+name, func(t *testing.T) { test(t, kind) })
	}
}

func TestProtocolsShareOnePort(t *testing.T) {
	t.Parallel()
	onBoth(t, "mutual TLS", func(t *testing.T, kind harness.Kind) {
		s := harness.Start(t, harness.Options{Kind: kind, CA: testpki.NewCA("ca"), Args: quickStart})
		checkProtocols(t, s)
		if got := s.MustCtl(t, "--dial-timeout=1m", "--command-timeout=1m", "get", "key"); got != "key\nvalue\n" {
			t.Errorf("etcdctl get printed %q", got)
		}
		t.Run("curl", func(t *testing.T) { checkCurl(t, s) })
	})
}

func checkCurl(t *testing.T, s *harness.Server) {
	if about, err := exec.Command("curl", "--version").Output(); err != nil || !strings.Contains(string(about), "HTTP2") {
		t.Skip("no curl with HTTP/2 is installed")
	}
	for _, version := range []string{"1.1", "2"} {
		for _, page := range pages {
			args := []string{"-q", "-sS", "--http" + version, "-w", " %{http_code} %{http_version}", s.URL + page.path}
			if page.body != "" {
				args = append(args, "-d", page.body)
			}
			out := harness.Run(t, harness.Command{Program: "curl", Args: append(args, s.ClientCerts.ClientFlags()...)})
			if out.Code != 0 || !strings.Contains(out.Stdout, page.want) || !strings.HasSuffix(out.Stdout, " 200 "+version) {
				t.Errorf("curl %q: exit code %d: %.200s%s", args, out.Code, out.Stdout, out.Stderr)
			}
		}
	}
}

// Clients pin the generated certificate, so it must survive a change of binary in either direction.
func TestAutoTLSCertificateSurvivesSwap(t *testing.T) {
	t.Parallel()
	onBoth(t, "generates it", func(t *testing.T, kind harness.Kind) {
		s := harness.New(t, harness.Options{Kind: kind, Args: append([]string{"--auto-tls"}, quickStart...)})
		s.URL, s.TLS = "https://"+s.Endpoint(), &tls.Config{InsecureSkipVerify: true}
		s.Start(t)
		s.Kill(t)
		generated, err := os.ReadFile(filepath.Join(s.Dir, "fixtures", "client", "cert.pem"))
		must(t, err)
		s.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		s.TLS.RootCAs.AppendCertsFromPEM(generated)
		s.UseKind(t, map[harness.Kind]harness.Kind{harness.Etcd: harness.Troupe, harness.Troupe: harness.Etcd}[kind])
		s.Start(t)
		checkProtocols(t, s)
	})
}

func TestAutoTLSMixedCluster(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Kinds: []harness.Kind{harness.Troupe, harness.Etcd}})
	for _, m := range c.Members {
		m.PeerURL = "https://" + endpointOf(m.PeerURL).address
	}
	for _, m := range c.Members {
		m.SetArgs("--peer-auto-tls", "--listen-peer-urls", m.PeerURL, "--initial-cluster", c.InitialCluster())
	}
	c.Start(t)
	c.AdvanceLog(t, 1)
	c.Converge(t)
}
