// Package packaging tests what is shipped: the files under docs/deploy and the packaged configuration. With
// -tags slow,compat it also runs promtool. With -tags slow,compat,long and -release.dir it installs the output of
// cmd/packaging/release.
package packaging
