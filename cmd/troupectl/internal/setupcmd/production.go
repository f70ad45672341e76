package setupcmd

import (
	"strings"

	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/shellword"
	"troupe/cmd/troupectl/internal/clusterdir"
)

const dropInDir = "/etc/systemd/system/troupe.service.d"

// shareBackup returns the step that gives the systemd service write access to the backup's directory. It returns nil if
// the backup is not in a directory, or if the members all run on this machine (init --local).
func shareBackup(d *clusterdir.Dir, members []clusterdir.Member) []step {
	dir, isDir := objectstore.LocalDir(d.BackupURL())
	if !isDir || d.Local {
		return nil
	}
	words := []string{"sudo mkdir -p", dropInDir, `&& printf '%s\n'`}
	for _, line := range clusterdir.BackupDropIn(dir) {
		words = append(words, shellword.Quote(line))
	}
	words = append(words, "| sudo tee", dropInDir+"/backup.conf >/dev/null")
	quoted := shellword.Quote(dir)
	return []step{{On: names(members),
		Text: "Let the service write the backup. All hosts and this machine must share " + dir + ", as over NFS, so " +
			"mount it first. The user troupe needs the same ID on all hosts, and only that ID and root can read the files.",
		Commands: []string{
			"sudo mkdir -p " + quoted + " && sudo chown troupe " + quoted,
			strings.Join(words, " ") + " && sudo systemctl daemon-reload",
		}}}
}

// checkSettings returns the step that runs `troupe check` on the operator's own settings, because only the daemon can
// validate them. It returns nil if the operator has added no settings.
func checkSettings(d *clusterdir.Dir, members []clusterdir.Member) []step {
	if !d.HasOwnSettings() {
		return nil
	}
	text := "Check your settings. Correct any mistake or unknown key in " + d.SettingsFile() + " and in each " +
		clusterdir.ConfigFile + "."
	if d.Local {
		return []step{{Text: text, Commands: []string{"troupe check --config-file " + shellword.Quote(d.Config(members[0]))}}}
	}
	return []step{{On: names(members[:1]), Text: text,
		Commands: []string{"sudo troupe check --config-file " + clusterdir.ConfigDir + "/" + clusterdir.ConfigFile}}}
}

func checkBackup(d *clusterdir.Dir) step {
	if d.BackupURL() == "" {
		return step{Text: "Set up a backup (docs/backup.md), and add its settings to " + d.SettingsFile() + " too."}
	}
	return step{Text: "On this machine, check that the members write the backup, and that you can read it.",
		Commands: []string{becomeRoot(d), "troupectl backup base", "troupectl backup verify"}}
}
