package doctor

import (
	"net/http/httptest"
	"testing"

	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/memberlist"
)

func TestHandshakes_UseAGivenEndpointWithoutAScheme(t *testing.T) {
	given := httptest.NewTLSServer(nil)
	defer given.Close()
	advertised := httptest.NewTLSServer(nil)
	defer advertised.Close()
	entry := memberlist.Member{
		Given: true, Endpoints: []string{given.Listener.Addr().String()}, ClientURLs: []string{advertised.URL},
	}
	for plaintext, want := range map[string]string{"false": given.URL, "true": advertised.URL} {
		root := &cobra.Command{}
		p := probe{member: &member{Member: entry}, env: cli.New(root)}
		if err := root.ParseFlags([]string{"--command-timeout=1m", "--insecure-transport=" + plaintext}); err != nil {
			t.Fatal(err)
		}
		p.handshakes(t.Context())
		if len(p.certificates) != 1 || p.certificates[0].source != want || p.certificates[0].err != "" {
			t.Errorf("got %+v, want the certificate of %s", p.certificates, want)
		}
	}
}
