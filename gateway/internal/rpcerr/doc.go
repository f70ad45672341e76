// Package rpcerr defines the gateway's errors, and maps them and those of the actors to the gRPC statuses that etcd's
// clients expect. A test fails if an exported error is missing from that mapping (errorLines).
package rpcerr
