package sockets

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
	"troupe/cmd/node/internal/config"
)

// staleSocketProbe is how long a socket file may take to show that somebody listens on it.
const staleSocketProbe = time.Second

// Listeners are the sockets of a member, bound before anything else so that a port in use is said at once.
type Listeners struct {
	Clients, Pages, Peers, Metrics, Debug []*Socket
}

// Socket is a listener with the protocols that its URLs ask for.
type Socket struct {
	net.Listener
	url           url.URL
	Plain, Secure bool
}

// complements reports whether u has the socket's address, and a protocol that the socket does not serve yet.
func (s *Socket) complements(u url.URL) bool {
	if config.IsUnix(u) != config.IsUnix(s.url) || u.Host != s.url.Host || config.IsUnix(u) && u.Path != s.url.Path {
		return false
	}
	if certs.IsTLS(u) {
		return !s.Secure
	}
	return !s.Plain
}

// Listen binds all URLs. After an error none is bound.
func Listen(cfg *config.Config) (*Listeners, error) {
	l := &Listeners{}
	places := []*[]*Socket{&l.Peers, &l.Clients, &l.Pages, &l.Metrics, &l.Debug}
	for i, g := range config.ListenGroups(cfg) {
		out, options := places[i], socketOptions(cfg)
		if out != &l.Peers {
			options = limitUnsent(options)
		}
		for _, u := range g.URLs {
			// As in etcd, a peer address serves either TLS or plaintext.
			shared := slices.IndexFunc(*out, func(s *Socket) bool { return s.complements(u) })
			if shared >= 0 && out != &l.Peers {
				s := (*out)[shared]
				s.Plain, s.Secure = true, true
				continue
			}
			s, err := listenOn(&u, options)
			if err != nil {
				if out != &l.Metrics && out != &l.Debug {
					err = explainInUse(err)
				}
				err = fmt.Errorf("%s %s: %w", g.Flag, u.String(), err)
				if out != &l.Debug && !config.IsUnix(u) { // etcd has no debug port, and replaces a socket file
					err = fatal.Mark(err)
				}
				return nil, errors.Join(err, l.Close())
			}
			*out = append(*out, &Socket{Listener: s, url: u, Plain: !certs.IsTLS(u), Secure: certs.IsTLS(u)})
		}
	}
	return l, nil
}

func listenOn(u *url.URL, options net.ListenConfig) (net.Listener, error) {
	if !config.IsUnix(*u) {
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

// staleSocket reports whether nothing is lost by replacing the path. It is an empty file, as mktemp makes to reserve a
// name, or a socket that a killed process has left.
func staleSocket(path string) bool {
	info, err := os.Lstat(path)
	if err != nil {
		return false
	}
	if info.Mode()&os.ModeSocket == 0 {
		return info.Mode().IsRegular() && info.Size() == 0
	}
	conn, err := net.DialTimeout("unix", path, staleSocketProbe)
	if err != nil {
		return true
	}
	_ = conn.Close()
	return false
}

// Close closes the sockets that are still open.
func (l *Listeners) Close() error {
	var errs []error
	for _, s := range slices.Concat(l.Clients, l.Pages, l.Peers, l.Metrics, l.Debug) {
		if err := s.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
