package dev

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
)

// MemberCommand is the first argument of a member process. A program started with it must run ExitWithSupervisor in a
// goroutine and take the remaining arguments as a member's flags.
const MemberCommand = "dev-member"

// ExitWithSupervisor ends this process when standard input closes. Only the supervisor holds the other end of that
// pipe, so the kernel closes it however the supervisor dies.
func ExitWithSupervisor() {
	_, _ = io.Copy(io.Discard, os.Stdin)
	os.Exit(1)
}

// goRunPath matches the two places from which `go run` starts a program: its work directory and the build cache.
var goRunPath = regexp.MustCompile(`/(go-build\d+/b\d+/exe|[0-9a-f]{64}-d)/[^/]+$`)

// watchGoRun returns a function that reports whether `go run` started this process and has since died: it does not
// forward SIGTERM. Any other parent may exit, as a shell does after `nohup troupe dev &`.
func watchGoRun() (died func() bool) {
	parent, underGoRun := os.Getppid(), goRunPath.MatchString(filepath.ToSlash(os.Args[0]))
	return func() bool { return underGoRun && os.Getppid() != parent }
}
