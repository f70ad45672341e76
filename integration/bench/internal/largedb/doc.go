// Package largedb measures a member whose database exceeds its memory, or is not in the page cache.
package largedb
