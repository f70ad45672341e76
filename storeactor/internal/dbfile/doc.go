// Package dbfile defines the interface of the transactional key-value file in which the store keeps its data. Such a
// file has buckets that do not nest, one writer, durable commits, and read transactions that can be revoked. A read
// transaction is called a view.
//
// Package boltfile implements the interface on bbolt. Package modelfile implements it in memory, to simulate crashes.
// Both manage their transactions with Tracker and Gate. Package storeactor exports the interface's main types under the
// same names.
package dbfile
