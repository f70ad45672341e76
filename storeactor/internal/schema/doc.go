// Package schema has the definitions that all parts of the store share: the keys of the database's records, the meaning
// of a key range, and the errors of requests. The names and formats are the same as in etcd, apart from a few keys and
// errors that only troupe has.
package schema
