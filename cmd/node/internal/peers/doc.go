// Package peers asks the other members for their versions and their status.
package peers
