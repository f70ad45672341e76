// Package promises checks that the daemon still has every flag, gRPC method, HTTP route, JSON field and metric of the
// last release. Additions pass. testdata/README.md says how the baselines are recorded.
//
// Package migration checks the release's data directory, and .ci/apidiff its exported Go names.
package promises
