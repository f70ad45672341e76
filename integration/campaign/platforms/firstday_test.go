//go:build kubernetes

package platforms

import (
	"testing"

	"troupe/integration/internal/firstday"
)

func TestFirstDay(t *testing.T) {
	takeTurn(t)
	machines := newMachines(t, 5)
	onAll(t, machines, installDeb)
	machines[0].shell(t, "dpkg --install /opt/etcd-packages/etcd-client*.deb")
	var all []firstday.Machine
	for _, m := range machines {
		all = append(all, firstday.Machine{IP: m.ip, Command: m.command})
	}
	firstday.Run(t, all[0], [4]firstday.Machine(all[1:]))

	// The files of init outlast an upgrade and a boot.
	member := machines[1]
	member.shell(t, installDeb+"; grep ^initial-cluster-token "+settings)
	member.powerOff(t)
	member.boot(t)
	member.await(t, "systemctl is-active troupe")
}

func TestTeams(t *testing.T) {
	takeTurn(t)
	machines := newMachines(t, 5)
	onAll(t, machines, installDeb)
	var all []firstday.Machine
	for _, m := range machines {
		all = append(all, firstday.Machine{IP: m.ip, Command: m.command})
	}
	firstday.RunTeams(t, all[0], [4]firstday.Machine(all[1:]), "/srv/nfs/backup 100%", inRepository("docs"))
}
