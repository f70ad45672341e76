//go:build long

package packaging

import (
	"fmt"
	"os"
	"runtime"
	"testing"

	"troupe/cmd/node"
	"troupe/integration/harness"
)

// Each member comes from another package: the archive, the Debian package and the image.
func TestInstall_Arm64UnderEmulation(t *testing.T) {
	archive := artifact(t, "troupe-VERSION-linux-arm64.tar.gz")
	if _, err := os.Stat(archive); err != nil || runtime.GOARCH != "amd64" {
		t.Skip("needs a release for linux/arm64, on amd64")
	}
	skipWithout(t, "qemu-aarch64-static", "dpkg-deb")
	dir, qemu := t.TempDir(), command{"qemu-aarch64-static"}
	run(t, "tar", "-xzf", archive, "-C", dir)
	run(t, "dpkg-deb", "--extract", artifact(t, "troupe_VERSION_arm64.deb"), dir)
	run(t, "tar", "-xf", artifact(t, "troupe-VERSION-image-arm64.tar"), "-C", dir)
	run(t, "tar", "-xf", dir+"/layer.tar", "-C", dir)
	homes := []string{dir + "/troupe-" + node.Version + "-linux-arm64", dir + "/usr/bin", dir + "/usr/local/bin"}
	ctl := qemu.with(homes[0]+"/troupectl", "--dial-timeout=1m")
	etcdctl := qemu.with(homes[2]+"/etcdctl", "--dial-timeout=1m")

	clients, peers := threeURLs(t), threeURLs(t)
	identity := func(i int, data string) []string {
		return []string{"--name", fmt.Sprint("m", i), "--data-dir", fmt.Sprint(dir, "/", data, i),
			"--initial-advertise-peer-urls", peers[i],
			"--initial-cluster", fmt.Sprintf("m0=%s,m1=%s,m2=%s", peers[0], peers[1], peers[2])}
	}
	server := func(i int) command {
		return qemu.with(homes[i]+"/troupe", "--listen-client-urls", clients[i], "--advertise-client-urls", clients[i],
			"--listen-peer-urls", peers[i])
	}
	start := func(data string) (stop func()) {
		var members []command
		for i := range homes {
			members = append(members, server(i).with(identity(i, data)...))
		}
		return serve(t, members...)
	}

	stop := start("first")
	put(t, ctl, clients[0])
	get(t, etcdctl, clients...)
	stop()

	t.Log("a restart")
	stop = start("first")
	get(t, ctl, clients...)
	ctl.run(t, "--endpoints", clients[1], "snapshot", "save", dir+"/backup.db")
	stop()

	t.Log("a restore")
	for i, tool := range []command{ctl, ctl, qemu.with(homes[2] + "/etcdutl")} {
		restore := tool.with("snapshot", "restore", dir+"/backup.db", "--bump-revision=1000", "--mark-compacted")
		restore.run(t, identity(i, "restored")...)
	}
	stop = start("restored")
	get(t, ctl, clients...)
	stop()

	t.Log("the data directory of a member that was killed on amd64")
	native := harness.Start(t, harness.Options{})
	put(t, ctl, native.URL)
	native.Kill(t)
	serve(t, server(0).with("--data-dir", native.Dir))
	get(t, ctl, clients[0])
	put(t, ctl, clients[0])
}
