// Package security measures the cost of logins and idle TLS connections.
package security
