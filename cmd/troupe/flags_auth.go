package main

import "flag"

func authFlags(fs *flag.FlagSet, o *options) {
	c := &o.node
	fs.StringVar(&c.AuthToken, "auth-token", c.AuthToken,
		"Kind of token, the same on all members: simple, or jwt,sign-method=M,priv-key=FILE,pub-key=FILE,ttl=5m.\n"+
			"M is EdDSA, or RS, PS, ES or HS followed by 256, 384 or 512. Keys are PEM; for HS, priv-key is the secret.\n"+
			"One key is enough. With only pub-key, the member verifies tokens and refuses logins.")
	fs.UintVar(&c.AuthTokenTTL, "auth-token-ttl", c.AuthTokenTTL,
		"Seconds for which an unused simple token stays valid; 0 means 300.")
	fs.UintVar(&c.BcryptCost, "bcrypt-cost", c.BcryptCost,
		"Cost of hashing a new password, 4 to 31; any other value means 10.")
	fs.StringVar(&c.AuditLog, "audit-log", c.AuditLog,
		"File that gets a JSON line for each write, auth change, login and denial. Rename it to rotate it.")
	fs.Int64Var(&c.AuditLogMaxBytes, "audit-log-max-bytes", c.AuditLogMaxBytes,
		"Size at which the audit log becomes FILE.old, and replaces the earlier one; 0 keeps all records.")
}
