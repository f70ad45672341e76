// Package buildinfo identifies the build of troupe and troupectl.
package buildinfo

import (
	"runtime/debug"
	"slices"
)

// Number is troupe's version. The release script reads this line.
const Number = "0.14.0"

// Compatible is the version of etcd whose behaviour this version of troupe matches.
const Compatible = "3.7.5"

const shortHashLength = 7

// commit is set by the release script with the linker's -X flag. Other builds rely on the toolchain's VCS stamp.
var commit string

// String returns the version and the commit, such as "0.14.0 (commit 1a2b3c4)".
func String() string { return Number + " (commit " + Commit() + ")" }

// Commit returns the abbreviated commit hash, followed by "-dirty" if the work tree had changes. It is "unknown" for
// a build without a Git repository or with -buildvcs=false.
func Commit() string {
	if commit != "" {
		return commit
	}
	var settings []debug.BuildSetting
	if info, ok := debug.ReadBuildInfo(); ok {
		settings = info.Settings
	}
	return stampedCommit(settings)
}

func stampedCommit(settings []debug.BuildSetting) string {
	for _, s := range settings {
		if s.Key != "vcs.revision" || len(s.Value) < shortHashLength {
			continue
		}
		hash := s.Value[:shortHashLength]
		if slices.Contains(settings, debug.BuildSetting{Key: "vcs.modified", Value: "true"}) {
			hash += "-dirty"
		}
		return hash
	}
	return "unknown"
}
