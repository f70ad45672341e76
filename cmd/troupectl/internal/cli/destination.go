package cli

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/pflag"
)

// Destination holds the connection flags for a second cluster, to which a command copies data. The destination shares
// the first cluster's timeouts and size limits, but none of its credentials or TLS flags.
type Destination struct{ env Env }

// AddFlags declares the --dest flags.
func (d *Destination) AddFlags(f *pflag.FlagSet) {
	e := &d.env
	f.StringVar(&e.caFile, "dest-cacert", "", "`file` with the CAs that sign the destination's certificates")
	f.StringVar(&e.certFile, "dest-cert", "", "client certificate `file` for the destination")
	f.StringVar(&e.keyFile, "dest-key", "", "private key `file` for --dest-cert")
	f.BoolVar(&e.insecureTransport, "dest-insecure-transport", true, "if false, use TLS even without https://")
	f.StringVar(&e.user, "dest-user", "", "log in at the destination as `name[:password]`; prompts for a missing password")
	f.StringVar(&e.password, "dest-password", "", "password for --dest-user; or set ETCDCTL_DEST_PASSWORD")
}

// Env returns the environment that connects to the destination's endpoints.
func (d *Destination) Env(ctx context.Context, first *Env, endpoints []string) (*Env, error) {
	e := &d.env
	e.Out, e.Err = first.Out, first.Err
	e.dialTimeout, e.commandTimeout = first.dialTimeout, first.commandTimeout
	e.keepaliveTime, e.keepaliveTimeout = first.keepaliveTime, first.keepaliveTimeout
	e.sendBytesMax, e.receiveBytesMax = first.sendBytesMax, first.receiveBytesMax
	e.debug = first.debug
	e.flags = new(pflag.FlagSet)
	e.prompt = new(sync.Once)
	e.tlsConfig = sync.OnceValues(e.loadTLS)
	e.endpoints = endpoints
	if err := e.resolveEndpoints(ctx); err != nil {
		return nil, err
	}
	if e.password == "" {
		e.user, e.password, _ = strings.Cut(e.user, ":")
	}
	if e.user == "" && e.password != "" {
		return nil, errors.New("a password needs a user name; use --dest-user NAME")
	}
	var err error
	e.password = cmp.Or(e.password, os.Getenv("ETCDCTL_DEST_PASSWORD"))
	if e.user != "" && e.password == "" {
		e.password, err = ReadPassword(ctx, "Destination password: ")
	}
	return e, err
}

var (
	destinationNames = strings.NewReplacer("--endpoints", "DESTINATION", "--cacert", "--dest-cacert",
		"--cert", "--dest-cert", "--key", "--dest-key", "--user", "--dest-user", "ETCDCTL_PASSWORD", "ETCDCTL_DEST_PASSWORD")
	quotedCommand = regexp.MustCompile(`"(troupectl) ([a-z-]+)[^"\n]*"`)
)

// ForDestination rewrites a connection error's message so that it names the --dest flags instead of the global flags.
// It also shortens each suggested troupectl command and removes its quotes. Otherwise CompleteSuggestions would add the
// first cluster's connection flags to that command.
func ForDestination(message string) string {
	return destinationNames.Replace(quotedCommand.ReplaceAllString(message, "$1 $2 there"))
}

// SharesEndpoint reports whether e and other have an endpoint address in common. It treats localhost as 127.0.0.1, but
// resolves no other host name.
func (e *Env) SharesEndpoint(other *Env) bool {
	return slices.ContainsFunc(e.addresses(), func(a string) bool { return slices.Contains(other.addresses(), a) })
}

func (e *Env) addresses() (all []string) {
	for _, endpoint := range e.endpoints {
		t, _ := e.parseEndpoint(endpoint) // resolveEndpoints has validated the endpoint
		if host, port, err := net.SplitHostPort(strings.ToLower(t.address)); err == nil {
			if slices.Contains([]string{"", "localhost", "0.0.0.0"}, host) {
				host = "127.0.0.1"
			}
			t.address = net.JoinHostPort(host, port)
		}
		all = append(all, t.address)
	}
	return all
}
