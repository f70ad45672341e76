// Package etcdversion parses and compares etcd versions by their major and minor numbers, which determine
// compatibility.
package etcdversion

import (
	"cmp"
	"fmt"

	"github.com/coreos/go-semver/semver"
)

// Version is a major and a minor number.
type Version struct{ Major, Minor int64 }

// V35 is the oldest etcd version that can share a cluster with troupe. etcd 3.4 crashes on the entry that a troupe
// member writes at its start. A cluster cannot be downgraded back to 3.5, so a cluster at this version stays there
// until an operator raises it.
var V35 = Version{3, 5}

// Parse reads major.minor or a whole semantic version, with the library that etcd uses. For anything else it returns
// false and a Version below all others.
func Parse(text string) (Version, bool) {
	for _, whole := range []string{text, text + ".0"} {
		if v, err := semver.NewVersion(whole); err == nil {
			return Version{v.Major, v.Minor}, true
		}
	}
	return Version{-1, -1}, false
}

// Of is like Parse, but does not report a failure. An unparsable text gives a Version below all others.
func Of(text string) Version {
	v, _ := Parse(text)
	return v
}

// Short returns a version as "major.minor". It returns text unchanged if text is not a version.
func Short(text string) string {
	if v, ok := Parse(text); ok {
		return fmt.Sprintf("%d.%d", v.Major, v.Minor)
	}
	return text
}

// Less reports whether v is an earlier version than w.
func (v Version) Less(w Version) bool {
	return cmp.Or(cmp.Compare(v.Major, w.Major), cmp.Compare(v.Minor, w.Minor)) < 0
}

// Previous returns the only version that a cluster of version v may be downgraded to.
func (v Version) Previous() Version { return Version{v.Major, v.Minor - 1} }

// String returns "major.minor.0", the form of a cluster version.
func (v Version) String() string { return fmt.Sprintf("%d.%d.0", v.Major, v.Minor) }

// CheckPeer refuses a peer that reports a version too old to share a cluster with.
func CheckPeer(server string) error {
	if v, known := Parse(server); known && v.Less(V35) {
		return fmt.Errorf("a member runs etcd %s, and troupe shares a cluster only with etcd 3.5 or later: upgrade all "+
			"members to 3.5 first, or stop them all and start troupe on each data directory", server)
	}
	return nil
}

// minimumPatch has the oldest safe patch release of each etcd minor version that can share a cluster with troupe.
// Earlier patch releases check fewer permissions, so they apply some entries that troupe rejects.
var minimumPatch = map[Version]int64{V35: 30, {3, 6}: 11, {3, 7}: 0}

// MinimumRelease returns the oldest release of server's minor version that is safe in a cluster with troupe, or "" if
// no such release is known. older reports whether server is older than that release.
func MinimumRelease(server string) (minimum string, older bool) {
	v := Of(server)
	patch, known := minimumPatch[v]
	if !known {
		return "", false
	}
	release := semver.Version{Major: v.Major, Minor: v.Minor, Patch: patch}
	running, err := semver.NewVersion(server)
	return release.String(), err == nil && running.LessThan(release)
}
