// Package authactor implements etcd's users, roles, permissions and tokens.
//
// A Policy is the replicated state: the store applies auth entries to it and publishes it with every state. Permission
// checks are methods of that immutable value.
//
// A Client turns credentials into identities. Login exchanges a password for a token, and Identify resolves a token
// in the caller's goroutine. A small pool of actors behind the Client runs bcrypt.
//
// Package audit writes the audit log. DESIGN.md has the reasons and the limits.
package authactor
