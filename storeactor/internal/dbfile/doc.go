// Package dbfile defines the transactional key-value file under the store: flat buckets, one writer, durable commits
// and revocable read transactions (views).
//
// It has two implementations: package boltfile, and package modelfile, which simulates crashes. Both manage
// their transactions with Tracker and Gate. Package storeactor exports the contract's types under the same names.
package dbfile
