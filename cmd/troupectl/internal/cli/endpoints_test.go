package cli

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestDiscovery(t *testing.T) {
	for _, c := range []struct{ published, flags, want string }{
		{"etcd-client etcd-client-ssl", "", "https://a.test:1"},
		{"etcd-client", "", "http://a.test:1"},
		{"etcd-client-ssl-x", "--discovery-srv-name=x", "https://a.test:1"},
		{"etcd-client", "--insecure-discovery=false", ""},
		{"etcd-client", "--cacert=ca.crt", ""},
	} {
		e := withFlags(t, c.flags)
		err := e.discover(t.Context(), func(_ context.Context, service, _, _ string) (string, []*net.SRV, error) {
			if !slices.Contains(strings.Fields(c.published), service) {
				return "", nil, errors.New("no such host")
			}
			return "", []*net.SRV{{Target: "a.test.", Port: 1}}, nil
		})
		if got := strings.Join(e.Endpoints(), ","); got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

func TestAdvertisedURLCannotTurnOffTLSForCredentials(t *testing.T) {
	for flags, allowed := range map[string]bool{
		"--endpoints=https://a.test:1 --user=a:b":               false,
		"--endpoints=a.test:1 --cacert=ca --auth-jwt-token=abc": false,
		"--endpoints=https://a.test:1":                          true,
		"--endpoints=a.test:1 --user=a:b":                       true,
	} {
		if _, err := withFlags(t, flags).checkEndpoint("http://b.test:1"); (err == nil) != allowed {
			t.Errorf("%s: %v", flags, err)
		}
	}
}

func withFlags(t *testing.T, flags string) *Env {
	e := New(&cobra.Command{})
	if err := e.flags.Parse(strings.Fields(flags)); err != nil {
		t.Fatal(err)
	}
	return e
}
