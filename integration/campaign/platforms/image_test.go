//go:build kubernetes

package platforms

import (
	"strings"
	"testing"
)

// The machine cannot raise the host's limits, which podman's defaults may exceed.
const configurePodman = `cat >/etc/containers/containers.conf <<END
containers.default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
engine.cgroup_manager = "cgroupfs"
END`

func TestImage(t *testing.T) {
	takeTurn(t)
	m := newMachines(t, 1)[0]
	m.shell(t, configurePodman)
	for _, flags := range []string{"", "--user nonroot --read-only --memory 128m", "--cap-drop all --read-only"} {
		podman := strings.NewReplacer("docker run", "podman run --pull=never --detach --name member "+flags,
			"docker", "podman")
		m.shell(t, "cd /shared/dist\n"+podman.Replace(manual(t, "installing.md", "Container image")[0]))
		m.await(t, "troupectl put greeting hello")
		m.shell(t, "podman stop member")
		equal(t, m.shell(t, "podman inspect --format '{{.State.ExitCode}}' member"), "0")
		m.shell(t, "podman start member")
		m.await(t, "podman exec member etcdctl get greeting | grep hello")
		m.shell(t, "podman rm --force member; podman volume rm troupe")
	}
}
