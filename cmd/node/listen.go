package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"time"

	"troupe/cmd/internal/fatal"
	"troupe/cmd/node/internal/certs"
)

// staleSocketProbe is how long a socket file may take to show that somebody listens on it.
const staleSocketProbe = time.Second

// listeners are the sockets of a member, bound before anything else so that a port in use is said at once.
type listeners struct {
	clients, pages, peers, metrics, debug []*socket
}

// socket is a listener with the protocols that its URLs ask for.
type socket struct {
	net.Listener
	url           url.URL
	plain, secure bool
}

// complements reports whether u has the socket's address, and a protocol that the socket does not serve yet.
func (s *socket) complements(u url.URL) bool {
	if isUnix(u) != isUnix(s.url) || u.Host != s.url.Host || isUnix(u) && u.Path != s.url.Path {
		return false
	}
	if certs.IsTLS(u) {
		return !s.secure
	}
	return !s.plain
}

func isUnix(u url.URL) bool { return u.Scheme == "unix" || u.Scheme == "unixs" }

// listenGroup is a flag with its URLs and the place for their sockets.
type listenGroup struct {
	flag string
	urls []url.URL
	out  *[]*socket
}

func (l *listeners) groups(cfg *Config) []listenGroup {
	return []listenGroup{
		{"--listen-peer-urls", cfg.ListenPeerURLs, &l.peers},
		{"--listen-client-urls", cfg.ListenClientURLs, &l.clients},
		{"--listen-client-http-urls", cfg.ListenClientHTTPURLs, &l.pages},
		{"--listen-metrics-urls", cfg.ListenMetricsURLs, &l.metrics},
		{"--debug-listen-urls", cfg.ListenDebugURLs, &l.debug},
	}
}

// incompleteURLs warns of listen URLs without a host or port, which usually come from an unset variable.
func (c *Config) incompleteURLs() (warnings []string) {
	for _, g := range new(listeners).groups(c) {
		for _, u := range g.urls {
			if !isUnix(u) && u.Hostname() == "" {
				warnings = append(warnings, fmt.Sprintf("%s %s has no host and binds every interface; write 0.0.0.0 if "+
					"that is intended", g.flag, &u))
			}
			if !isUnix(u) && u.Port() == "" {
				warnings = append(warnings, fmt.Sprintf("%s %s has no port and binds a random one", g.flag, &u))
			}
		}
	}
	return warnings
}

func listen(cfg *Config) (*listeners, error) {
	l := &listeners{}
	for _, g := range l.groups(cfg) {
		for _, u := range g.urls {
			// As in etcd, a peer address serves either TLS or plaintext.
			shared := slices.IndexFunc(*g.out, func(s *socket) bool { return s.complements(u) })
			if shared >= 0 && g.out != &l.peers {
				s := (*g.out)[shared]
				s.plain, s.secure = true, true
				continue
			}
			s, err := listenOn(&u, socketOptions(cfg))
			if err != nil {
				err = fmt.Errorf("%s %s: %w", g.flag, u.String(), err)
				if g.out != &l.debug && !isUnix(u) { // etcd has no debug port, and replaces a socket file
					err = fatal.Mark(err)
				}
				return nil, errors.Join(err, l.close())
			}
			*g.out = append(*g.out, &socket{Listener: s, url: u, plain: !certs.IsTLS(u), secure: certs.IsTLS(u)})
		}
	}
	return l, nil
}

func listenOn(u *url.URL, options net.ListenConfig) (net.Listener, error) {
	if !isUnix(*u) {
		return options.Listen(context.Background(), "tcp", u.Host)
	}
	path := u.Host + u.Path
	s, err := net.Listen("unix", path)
	if err == nil || !staleSocket(path) {
		return s, err
	}
	if err := os.Remove(path); err != nil {
		return nil, err
	}
	return net.Listen("unix", path)
}

// staleSocket reports whether the path is a socket that a killed process has left: there is one, and nobody answers.
func staleSocket(path string) bool {
	info, err := os.Lstat(path)
	if err != nil || info.Mode()&os.ModeSocket == 0 {
		return false
	}
	conn, err := net.DialTimeout("unix", path, staleSocketProbe)
	if err != nil {
		return true
	}
	_ = conn.Close()
	return false
}

func (l *listeners) close() error {
	var errs []error
	for _, group := range [][]*socket{l.clients, l.pages, l.peers, l.metrics, l.debug} {
		for _, s := range group {
			if err := s.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
				errs = append(errs, err)
			}
		}
	}
	return errors.Join(errs...)
}
