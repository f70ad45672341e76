package main

import (
	"fmt"
	"io"
	"runtime"

	"troupe/cmd/internal/buildinfo"
	"troupe/cmd/node"
)

// printVersion prints etcd's four lines, which tools parse, and then troupe's own.
func printVersion(w io.Writer) {
	fmt.Fprintf(w, "etcd Version: %s\n", node.CompatibleVersion)
	fmt.Fprintf(w, "Git SHA: %s\n", buildinfo.Commit())
	fmt.Fprintf(w, "Go Version: %s\n", runtime.Version())
	fmt.Fprintf(w, "Go OS/Arch: %s/%s\n", runtime.GOOS, runtime.GOARCH)
	fmt.Fprintf(w, "troupe Version: %s\n", node.Version)
}
