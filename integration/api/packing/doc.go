// Package packing tests what lies below a client library: where messages begin and end on every transport, when they
// come, and which term their headers name. Real clients read only the first event of a response, parse each HTTP/2
// frame, HTTP chunk or websocket frame by itself, resume after a header, or tell a stale member by its term.
//
// With -tags slow,compat, etcd must meet the same expectations. Only this is left out:
//
//   - Chunks that hold only a line end, because etcd sends that of a large message separately, and clients skip it.
//   - Which concurrent write gets which revision, because that is a race.
//   - How a long history is divided: etcd cuts it after 1,000 revisions, and troupe by size.
//   - The numbers of terms, because elections are races too.
package packing
