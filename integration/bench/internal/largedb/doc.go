// Package largedb measures a member whose database exceeds its memory.
package largedb
