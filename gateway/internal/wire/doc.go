// Package wire is the gateway's gRPC codec. It reserves memory for a Request before decoding it. It assembles a
// Response from bytes that the actors have already encoded, and releases the response's memory as gRPC writes it.
package wire
