package dev

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
)

// MemberCommand is the first argument with which the supervisor, the process of `troupe dev`, starts a member process.
// A program that gets this argument must run ExitWithSupervisor in a goroutine, and treat the remaining arguments as a
// member's flags.
const MemberCommand = "dev-member"

// ExitWithSupervisor blocks until standard input is closed, and then exits the process. Standard input is a pipe whose
// other end only the supervisor holds, so the kernel closes it no matter how the supervisor dies.
func ExitWithSupervisor() {
	_, _ = io.Copy(io.Discard, os.Stdin)
	os.Exit(1)
}

// goRunPath matches the two places from which `go run` starts a program: its work directory and the build cache.
var goRunPath = regexp.MustCompile(`/(go-build\d+/b\d+/exe|[0-9a-f]{64}-d)/[^/]+$`)

// watchGoRun returns a function that reports whether this process was started by `go run`, and `go run` has died since.
// The check is needed because `go run` does not forward SIGTERM. The exit of any other parent is ignored, since a shell
// may exit after `nohup troupe dev &`.
func watchGoRun() (died func() bool) {
	parent, underGoRun := os.Getppid(), goRunPath.MatchString(filepath.ToSlash(os.Args[0]))
	return func() bool { return underGoRun && os.Getppid() != parent }
}
