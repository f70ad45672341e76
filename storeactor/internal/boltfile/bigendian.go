//go:build mips || mips64 || ppc64 || s390x

package boltfile

// bbolt writes its pages in the machine's byte order, and this package reads them as little-endian. On a big-endian
// machine it would report every intact database as corrupt. So the build fails here, with this text in the compiler's
// error.
const _ int = "troupe does not run on big-endian machines"
