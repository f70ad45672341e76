// Package etcdversion reads and compares etcd's versions by the part that decides compatibility: major and minor.
package etcdversion

import (
	"cmp"
	"fmt"

	"github.com/coreos/go-semver/semver"
)

// Version is a major and a minor number.
type Version struct{ Major, Minor int64 }

// V35 is the oldest etcd that can share a cluster with troupe: 3.4 crashes on the entry that a member writes as it
// starts. No downgrade leads back to 3.5, so a cluster keeps this version until an operator raises it.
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

// Of is Parse for callers to whom an unreadable version is simply the lowest.
func Of(text string) Version {
	v, _ := Parse(text)
	return v
}

// Short returns "major.minor", or the text itself if it is no version.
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

// minimumPatch has the minor versions that share a cluster with troupe. Their earlier patch releases check fewer
// permissions, so they apply some entries that troupe denies.
var minimumPatch = map[Version]int64{V35: 30, {3, 6}: 11, {3, 7}: 0}

// MinimumRelease returns the oldest release of a server's minor version that is safe beside troupe, or "" if none is
// known, and whether the server is older than that.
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
