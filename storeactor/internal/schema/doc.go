// Package schema holds what all parts of the store agree on: the keys of the database's records, the meaning of a key
// range, and the errors of requests. The names and formats are etcd's.
package schema
