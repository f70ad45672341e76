//go:build long

package packaging

import "testing"

func TestInstall_DebHasItsManualAndLeavesEtcdctlToDebian(t *testing.T) {
	deb, dir := artifact(t, "troupe_VERSION_ARCH.deb"), t.TempDir()
	skipWithout(t, "dpkg-deb")
	run(t, "dpkg-deb", "--extract", deb, dir)
	checkLinks(t, dir+"/usr/share/doc/troupe")
	if got := run(t, "dpkg-deb", "--field", deb, "Suggests", "Conflicts", "Breaks"); got != "" {
		t.Errorf("the package has %q", got)
	}
	if got := run(t, "ls", dir+"/usr/bin"); got != "troupe\ntroupectl" {
		t.Errorf("the package installs %q", got)
	}
}
