// Package peers asks the other members for their versions and their status, and waits for them to connect.
package peers
