// Package wire is the gateway's gRPC codec. It reserves memory for a Request before decoding it, and splices a Response
// from bytes that the actors have already encoded, releasing its memory as gRPC writes it.
package wire
