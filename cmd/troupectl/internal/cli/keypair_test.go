//go:build unix

package cli

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/clusterdir"
)

func TestKeyPair_EachConnectionUsesTheLastGoodFiles(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.TLS.PeerCertificates[0].SerialNumber.Text(16))
	}))
	server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	server.StartTLS()
	defer server.Close()
	d, err := clusterdir.Create(t.TempDir(), clusterdir.Cluster{}, clusterdir.Setup{}, time.Now(), 1)
	must(err)
	defer d.Close()

	// The key comes through a pipe, as from a password manager.
	key, err := os.ReadFile(filepath.Join(d.ClientFolder("root"), "client.key"))
	must(err)
	in, out, err := os.Pipe()
	must(err)
	defer in.Close()
	_, err = out.Write(key)
	must(err)
	must(out.Close())

	var warnings strings.Builder
	e := New(&cobra.Command{})
	e.Err = &warnings
	e.skipVerify = true
	e.dialTimeout = time.Minute
	e.commandTimeout = time.Minute
	e.keyFile = fmt.Sprint("/dev/fd/", in.Fd())
	e.certFile = filepath.Join(d.ClientFolder("root"), "client.crt")
	presentsNewest := func(wantWarnings int) {
		t.Helper()
		serial, err := e.Get(t.Context(), server.URL, "/")
		must(err)
		if want := d.Held("root")[0].Serial; string(serial) != want {
			t.Errorf("the server saw %s instead of %s", serial, want)
		}
		if strings.Count(warnings.String(), "Warning") != wantWarnings {
			t.Errorf("want %d warnings, got %q", wantWarnings, &warnings)
		}
	}
	presentsNewest(0)
	must(d.Renew(nil, nil, 1))
	presentsNewest(0)
	must(d.AddClient("other", 1))
	must(os.Rename(filepath.Join(d.ClientFolder("other"), "client.crt"), e.certFile)) // does not fit the key
	presentsNewest(1)
	must(os.Remove(e.certFile))
	presentsNewest(1)
	must(d.Renew(nil, nil, 1))
	presentsNewest(1)
}
