// Package promises checks that troupe and troupectl still have every command, flag, gRPC method, HTTP route, JSON field
// and metric of each release. Additions pass. testdata/README.md says how the baselines are recorded.
//
// Package upgrade checks the releases' stored data.
package promises
