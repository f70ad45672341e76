// Package certs loads, checks and reloads a member's TLS files, and runs its TLS handshakes.
//
// A member has two Sets of files, one for clients and one for peers. Each kind of port has an Acceptor with limits of
// its own, so that a flood on one port leaves the handshake slots of the others free.
//
// Every handshake first looks for changed files. A damaged file does not replace an intact version. Sessions are not
// resumed, so every new connection is checked against the current CA bundle and CRL. Open connections are not
// checked again. A CA that another replaces stays trusted for an hour; trust.go has the rule.
package certs
