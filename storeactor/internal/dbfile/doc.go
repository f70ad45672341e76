// Package dbfile defines the transactional key-value file under the store: flat buckets, one writer, durable commits
// and revocable read transactions (views).
//
// It has two implementations: package boltfile, and storeactor's in-memory model that simulates crashes. Both manage
// their transactions with Tracker and Gate. Package storeactor exports the contract's types under the same names.
package dbfile
