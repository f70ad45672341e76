// Package authactor implements etcd's users, roles, permissions and tokens.
//
// A Policy holds the replicated users, roles and permissions, and is immutable. When the store applies an auth entry,
// it gets a new Policy, which it publishes with the rest of its state. Permission checks are methods of Policy.
//
// A Client turns credentials into identities. Client.Login exchanges a password for a token. Client.Identify resolves a
// token to its user, in the caller's goroutine. The Client runs bcrypt on a small pool of actors.
//
// Package audit writes the audit log. DESIGN.md explains the design and its limits.
package authactor
