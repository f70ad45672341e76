// Package jsongateway holds the tests of the JSON gateway and of the rules for plain HTTP: each request goes to troupe
// and to etcd, and the answers are compared; what troupe does better than etcd is tested by itself.
//
// # What is not compared
//
// The comparison with etcd masks, sorts or merges this:
//
//   - IDs of clusters and members, and the servers' URLs, which differ between any two servers.
//   - Other numbers of 16 digits or more, which are IDs that a server has chosen.
//   - Raft's indexes, and the size, hash and bytes of the database, because each server also writes entries of its
//     own.
//   - Spaces, which protobuf varies on purpose. Lines are decoded and encoded again for that, which also sorts their
//     fields.
//   - The field "troupe" of /version, which is an addition.
//   - HTTP headers outside comparedHeaders, which net/http sets.
//   - The text of a stream's deadline error, of which etcd has two.
//   - The boundaries of chunks and websocket frames, which Go's clients hide. Package packing compares them.
package jsongateway
