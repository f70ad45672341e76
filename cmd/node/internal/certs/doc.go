// Package certs loads, checks and reloads a member's TLS files, and runs its TLS handshakes.
//
// A member has two Sets of files, one for clients and one for peers. Each kind of port has an Acceptor with limits of
// its own, so that a flood on one port leaves the handshake slots of the others free.
//
// Every handshake first looks for changed files. A damaged file does not replace an intact version, and an unusable
// certificate does not replace a usable one (usable.go). Sessions are not resumed, so every new connection is checked
// against the current CA bundle and CRL. Open connections end when their certificate is revoked or their CA removed
// (revoke.go), unless the member could not replace them (stranded.go). A CA that another replaces stays trusted for an
// hour (trust.go), and an older or partial CRL takes no revocation back (crl.go, crlscope.go). A serial number below
// 2³² counts only for the CA that its CRL names, and those below it, unless the CRL is indirect.
package certs
