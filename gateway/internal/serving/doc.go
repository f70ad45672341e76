// Package serving tracks whether the member can serve: starting, ready, cut off from its quorum, behind, or stopping.
// It feeds the gRPC health service, holds calls until the member is ready and ends the streams that it cannot serve.
package serving
