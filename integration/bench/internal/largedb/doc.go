// Package largedb measures a member whose database has very many keys, exceeds its memory,
// or is not in the page cache.
package largedb
