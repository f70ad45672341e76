// Package largedb measures snapshots, restarts and defragmentation of databases of 1 to 8 GB.
package largedb
