// Package logentry decides what may enter the log, from a client or from a peer, and gives out and reads the request
// IDs of entries. An entry that a member cannot decode would stop it at every start.
package logentry
