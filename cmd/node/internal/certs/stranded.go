package certs

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"

	"github.com/rs/zerolog"
)

// A member is stranded if its peers would reject its current certificates. That happens when an operator removes the
// old CA before replacing the certificates, or when the new certificates contain a mistake.
//
// If all members are stranded, no new peer connection can be opened, and the quorum depends on the connections that are
// already open. So a stranded member keeps the peer connections of a removed CA open until its files have been
// corrected. It still closes the connections of a revoked certificate.

var (
	errOwnUntrusted = errors.New("the certificate is not trusted")
	errOwnRevoked   = errors.New("the certificate is revoked")
)

// ownPairs holds the key pairs that the member uses at one time, for incoming and for outgoing connections. A field is
// nil if the member has no such pair.
type ownPairs struct{ serving, dialing *material }

func (s *Set) ownPairs() ownPairs {
	return ownPairs{s.serving.loaded(), cmp.Or(s.dialing.loaded(), s.serving.loaded())}
}

// opening records the key pairs and the local address that the member had when it opened or accepted a connection.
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

// strandedFiles identifies the trusted CAs and the key pairs with which a member was found to be stranded, so that the
// warning is logged only once for them.
type strandedFiles struct {
	trust *trust
	own   ownPairs
}

// stranded reports whether peers would reject this member's current certificates. It is always false for the Set for
// clients. If it is true, the member should keep its open peer connections even if their CA is not among the trusted
// CAs t. stranded logs a warning once for each combination of files. The caller holds s.open.checking.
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

// whyStranded returns the reason why peers would reject the member's key pairs own, or nil.
//
// A pair that is untrusted or revoked is always a reason. Any other requirement, such as a key usage or a host name, is
// ignored if the member already failed it when it opened its connections. The peers evidently do not enforce such a
// requirement, and it must not keep the connections of a removed CA open for ever.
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

// faultSince checks whether the member's current key pairs, now, fail a requirement of the peers that the key pairs of
// an earlier handshake, then, have met. It returns the error of the first such requirement, or nil. It assumes that the
// peers have the same TLS flags as this member.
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
