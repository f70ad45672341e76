// Package tls tests TLS on real processes: which connections troupe and etcd accept, the protocols that share a port,
// and the replacement of certificates and CAs in a running cluster. The tests that run etcd, etcdctl or curl need
// -tags slow,compat.
//
// With -v, TestIncoming and TestOutgoing print their tables. Certificates name only loopback addresses and localhost,
// so no check needs a DNS server.
package tls
