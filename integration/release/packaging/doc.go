// Package packaging tests what is shipped: the files under docs/deploy, the packaged configuration and, with
// -release.dir, the output of cmd/packaging/release.
package packaging
