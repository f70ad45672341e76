// Package security measures the cost of tokens, logins and idle TLS connections.
package security
