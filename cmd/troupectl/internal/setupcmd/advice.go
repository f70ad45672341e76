package setupcmd

import (
	"fmt"
	"path/filepath"

	"troupe/cmd/internal/shellword"
	"troupe/cmd/troupectl/internal/clusterdir"
)

// This file builds the printed steps that concern clients. Neither the planner nor apply can act on clients.

func clientSteps(d *clusterdir.Dir, name string) []step {
	if name == clusterdir.Root {
		return []step{{Text: "Use it on this machine.", Commands: []string{becomeRoot(d)}}}
	}
	user := step{Text: "Create its user, unless that exists. Choose the prefix of the keys that it may use.",
		Commands: append([]string{becomeRoot(d), "troupectl user add " + name + " --no-password"}, roleCommands(name)...)}
	if d.Kubernetes {
		user.Text += " An API server needs the role root instead, because it compacts."
	}
	user.Text += " A JSON client such as Patroni must also log in, so for that leave out --no-password: a password " +
		"cannot be added later. " + patroniAdvice
	return []step{user, handOver(d, name)}
}

const patroniAdvice = "Patroni also needs use_proxies (docs/clients.md)."

// loginSteps returns the steps for a client certificate that names no user. `user add` prompts for a password, so it is
// the last command of its step. Otherwise the prompt would read the next pasted command as the password.
func loginSteps(d *clusterdir.Dir, name string) []step {
	return []step{
		handOver(d, name),
		{Text: "A proxy needs no more, because its clients log in. For a JSON client, create the user and the password " +
			"with which it logs in. " + patroniAdvice, Commands: []string{becomeRoot(d), "troupectl user add " + name}},
		{Text: "Choose the prefix of the keys that this user may use.", Commands: roleCommands(name)},
	}
}

func roleCommands(name string) []string {
	return []string{
		"troupectl role add " + name,
		"troupectl role grant-permission " + name + " readwrite /" + name + "/ --prefix",
		"troupectl user grant-role " + name + " " + name,
	}
}

func handOver(d *clusterdir.Dir, client string) step {
	return step{Text: fmt.Sprintf("Copy %s to the client's machine, where only the client may read it. "+
		"It connects with --cacert %s --cert %s --key %s --endpoints %s", d.ClientFolder(client), clusterdir.CAFile,
		clusterdir.Client.CertFile(), clusterdir.Client.KeyFile(), shellword.Quote(d.Endpoints()))}
}

func afterBootstrap(d *clusterdir.Dir) []step {
	return []step{checkBackup(d), {Text: "Give each application a certificate with " + certCommand(d, "client NAME") +
		". Before the dates above, run " + certCommand(d, "renew") + "."}}
}

func afterRenewal(d *clusterdir.Dir, renewed []clusterdir.Certificate) (steps []step) {
	for _, c := range renewed {
		if c.Kind == clusterdir.Client {
			steps = append(steps, step{Text: fmt.Sprintf("Replace every copy of %s. Restart a client that reads it only "+
				"at its start.", filepath.Join(d.ClientFolder(c.Name), c.Kind.CertFile()))})
		}
	}
	return steps
}

// aroundRevocation returns the steps that the administrator takes before and after delivering the revocation lists.
func aroundRevocation(d *clusterdir.Dir, revoked []clusterdir.Certificate) (before []step, after step) {
	after.Text = `Each member closes its connections once it has the lists. "troupectl doctor --crl-dir ` +
		shellword.Quote(d.MemberFolder(d.Members[0].Name)) + `" checks that all have.`
	for _, c := range revoked {
		switch c.Kind {
		case clusterdir.Peer:
			after.Text += " Clients check no revocation list, so take " + c.Name + " out of their endpoints."
		case clusterdir.Client:
			before = append(before,
				step{Text: "If " + c.Name + " still needs access, give it a new key with " + reissueCommand(d, c) + "."})
			if c.Name != clusterdir.Root && !c.NoUser {
				after.Text += fmt.Sprintf(` To take all its permissions at once, run "troupectl user delete %s".`, c.Name)
			}
		default:
		}
	}
	return before, after
}
