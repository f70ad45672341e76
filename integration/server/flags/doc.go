// Package flags holds the tests of the command line against the real etcd: that every flag of etcd is accounted for,
// that wrong values are refused in the same words, and that flags do what they say. It has no code outside its tests.
// Those that run etcd need -tags slow,compat.
//
// # What is not compared
//
// The comparison with etcd masks, sorts or merges this:
//
//   - How many dashes a flag has in an error, and how a log line quotes it, which depend on the libraries.
package flags
