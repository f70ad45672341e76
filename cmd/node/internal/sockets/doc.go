// Package sockets binds the listen URLs of a member.
package sockets
