package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"troupe/proto/urltext"
)

// Endpoints returns the endpoints that the user named, or those discovered with --discovery-srv.
func (e *Env) Endpoints() []string { return slices.Clone(e.endpoints) }

// target is a parsed endpoint.
type target struct {
	network, address string
	secure           bool
}

// parseEndpoint accepts the same forms of endpoint as clientv3, and decides in the same way whether to use TLS.
func (e *Env) parseEndpoint(endpoint string) (target, error) {
	t := target{network: "tcp", address: endpoint, secure: e.wantsTLS()}
	scheme, rest, _ := strings.Cut(endpoint, ":")
	rest, isURL := strings.CutPrefix(rest, "//")
	switch {
	case scheme == "unix" || scheme == "unixs":
		return target{network: "unix", address: rest, secure: t.secure || scheme == "unixs"}, nil
	case strings.Contains(endpoint, "@"):
		return t, errors.New("an endpoint cannot contain credentials; use --user")
	case isURL && (scheme == "http" || scheme == "https"):
		t.address, t.secure = strings.TrimSuffix(rest, "/"), scheme == "https"
	}
	_, port, _ := net.SplitHostPort(t.address) // the port is empty after an error
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return t, fmt.Errorf("invalid endpoint %q; use HOST:PORT, http://HOST:PORT or https://HOST:PORT", endpoint)
	}
	return t, nil
}

// checkEndpoint parses an endpoint that may come from the member list instead of from the user. It rejects a plaintext
// endpoint if the user has given credentials, and has named only TLS endpoints. Otherwise a member that advertises an
// http URL would make troupectl send the credentials unencrypted.
func (e *Env) checkEndpoint(endpoint string) (target, error) {
	t, err := e.parseEndpoint(endpoint)
	if err == nil && !t.secure && e.user+e.token != "" && !slices.ContainsFunc(e.endpoints, e.plaintext) {
		err = fmt.Errorf("%s: not sending credentials without TLS; name it in --endpoints to allow that", Text(endpoint))
	}
	return t, err
}

func (e *Env) plaintext(endpoint string) bool {
	t, err := e.parseEndpoint(endpoint)
	return err == nil && !t.secure
}

func (e *Env) resolveEndpoints(ctx context.Context) error {
	if e.flags.Changed("endpoints") && !e.flags.Changed("discovery-srv") {
		e.srvDomain = ""
	}
	if e.srvDomain != "" {
		if err := e.discover(ctx, net.DefaultResolver.LookupSRV); err != nil {
			return err
		}
	}
	if len(e.endpoints) == 0 {
		return errors.New("--endpoints is empty")
	}
	for i := range e.endpoints {
		e.endpoints[i] = urltext.Plain(strings.TrimSpace(e.endpoints[i]))
		if _, err := e.parseEndpoint(e.endpoints[i]); err != nil {
			return err
		}
	}
	return nil
}

type lookupSRV func(ctx context.Context, service, protocol, domain string) (string, []*net.SRV, error)

// discover replaces the endpoints with the TLS endpoints in the domain's SRV records. If that lookup fails, it uses the
// plaintext endpoints, provided that --insecure-discovery is on and no flag asks for TLS.
func (e *Env) discover(ctx context.Context, lookup lookupSRV) error {
	ctx, cancel := context.WithTimeout(ctx, e.commandTimeout)
	defer cancel()
	find := func(service, scheme string) error {
		if e.srvName != "" {
			service += "-" + e.srvName
		}
		_, records, err := lookup(ctx, service, "tcp", e.srvDomain)
		e.endpoints = nil
		for _, r := range records {
			host := strings.TrimSuffix(r.Target, ".")
			e.endpoints = append(e.endpoints, scheme+net.JoinHostPort(host, strconv.Itoa(int(r.Port))))
		}
		return err
	}
	err := find("etcd-client-ssl", "https://")
	if err != nil && e.insecureDiscovery && !e.wantsTLS() {
		err = find("etcd-client", "http://")
	}
	if err != nil {
		return fmt.Errorf("--discovery-srv: %w", err)
	}
	return nil
}
