package certs

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"

	"github.com/rs/zerolog"
)

// A member is stranded if its peers would reject the certificates that it has now. That happens when the old CA is
// removed before the certificates are replaced, or when the new certificates have a mistake. If all members are
// stranded, only their open connections keep the quorum. So a stranded member does not close the peer connections of a
// removed CA until its files have been corrected. It still closes the connections of a revoked certificate.

var (
	errOwnUntrusted = errors.New("the certificate is not trusted")
	errOwnRevoked   = errors.New("the certificate is revoked")
)

// ownPairs are the key pairs of the member at one time. Either is nil if the member has none.
type ownPairs struct{ serving, dialing *material }

func (s *Set) ownPairs() ownPairs {
	return ownPairs{s.serving.loaded(), cmp.Or(s.dialing.loaded(), s.serving.loaded())}
}

// opening describes the member's end of a connection at its handshake.
type opening struct {
	own ownPairs
	// from is the IP address from which the member has dialed. It is empty for an accepted connection or a Unix socket.
	from string
}

func (s *Set) openingOf(conn *tls.Conn, port Port) opening {
	o := opening{own: s.ownPairs()}
	if address, isTCP := conn.LocalAddr().(*net.TCPAddr); isTCP && port == peerDial {
		o.from = address.IP.String()
	}
	return o
}

// strandedFiles are the files with which a member is stranded.
type strandedFiles struct {
	trust *trust
	own   ownPairs
}

// stranded reports whether the member should keep the connections that t no longer admits, and logs that once for each
// set of files.
// The caller holds s.open.checking.
func (s *Set) stranded(t *trust) bool {
	if s.cfg.Side != Peer {
		return false
	}
	files := strandedFiles{t, s.ownPairs()}
	reason := s.whyStranded(t, files.own)
	if reason == nil {
		return false
	}
	if files != s.open.warnedStranded {
		s.open.warnedStranded = files
		describe(s.event(zerolog.WarnLevel, s.ca), files.own.dialing.certificates[0]).Err(reason).
			Str("hint", "correct the member's peer certificates or their CA file, and restart no member until then").
			Msg("peers would reject the member's own certificate; its open connections stay, but cannot be replaced")
	}
	return true
}

// whyStranded ignores a requirement that the member already failed when it opened its connections. The peers evidently
// do not enforce that one, and a removed CA must not keep its connections for ever because of it.
func (s *Set) whyStranded(t *trust, own ownPairs) error {
	for _, pair := range []*material{own.serving, own.dialing} {
		switch {
		case pair == nil:
		case !t.verifies(pair.certificates):
			return errOwnUntrusted
		case s.isRevoked(pair):
			return errOwnRevoked
		}
	}
	for then := range s.open.openings() {
		if err := s.faultSince(then, own); err != nil {
			return err
		}
	}
	return nil
}

// faultSince returns a requirement of peers that the member met at an earlier handshake and fails now, or nil. It
// assumes that the peers have the same TLS flags as this member.
func (s *Set) faultSince(then opening, now ownPairs) error {
	allowedName := func(pair *material) error { return s.checkAllowedNames(pair.certificates[0]) }
	serving := append(s.requirements(s.serving), allowedName)
	dialing := append(s.requirements(s.dialing), allowedName)
	if then.from != "" && !s.cfg.SkipClientSANVerification {
		dialing = append(dialing, func(pair *material) error {
			return checkAddress(context.Background(), s.cfg.Resolver, pair.certificates[0], net.ParseIP(then.from))
		})
	}
	if then.own.serving != nil && then.own.serving != now.serving {
		if err := newFault(serving, then.own.serving, now.serving); err != nil {
			return err
		}
	}
	if then.own.dialing != nil && then.own.dialing != now.dialing {
		return newFault(dialing, then.own.dialing, now.dialing)
	}
	return nil
}
