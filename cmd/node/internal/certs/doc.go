// Package certs loads, checks and reloads a member's TLS files, and runs the member's TLS handshakes.
//
// A member has two Sets of files, one for clients and one for peers. Each kind of port has an Acceptor with its own
// limits, so that a flood of connections on one port does not use up the limits of the other ports.
//
// Every handshake first reloads the files that have changed. TLS sessions are not resumed, so every new connection is
// checked against the current CA bundle and certificate revocation list (CRL). These rules apply when files change:
//
//   - A corrupt file does not replace an intact version (source.go).
//   - A certificate that callers would reject does not replace a usable one, unless that is about to stop working
//     (usable.go).
//   - An open connection is closed when its certificate is revoked or its CA is removed (revoke.go). Peer connections
//     of a removed CA stay open if the member would be unable to open new ones (stranded.go).
//   - A CA that is replaced by another CA in the bundle stays trusted for an hour (trust.go).
//   - An older or partial CRL does not take a revocation back (crl.go).
//
// A serial number below 2³² in a CRL revokes only a certificate of the CRL's issuer, or of a CA below that issuer. An
// indirect CRL is exempt from this restriction.
package certs
