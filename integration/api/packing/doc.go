// Package packing tests where the messages of Watch and Observe begin and end, on every transport. Real clients read
// only the first event of a response, parse each HTTP chunk or websocket frame by itself, or resume after a header.
//
// With -tags slow,compat, etcd must meet the same expectations. Only this is left out:
//
//   - Chunks that hold only a line end, because etcd sends that of a large message separately, and clients skip it.
//   - Which concurrent write gets which revision, because that is a race.
//   - How a long history is divided: etcd cuts it after 1,000 revisions, and troupe by size.
package packing
