package applycmd

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/troupectl/internal/clusterdir"
	"troupe/cmd/troupectl/internal/planner"
	"troupe/cmd/troupectl/internal/sshhost"
)

// The names of the marker files in /etc/troupe/apply, in which apply records the progress of an operation on a host.
const (
	markBootstrap = "found"
	markPrevious  = "previous.yaml"
	markRestore   = "restore"
	markMoving    = "moving"
	markHalted    = "halted"
)

// serviceHome is the working directory of the troupe service. The service can write there.
const serviceHome = "/var/lib/troupe"

// observe reads the host's state over ssh, and stores the result in into.
func (h *host) observe(ctx context.Context, into *planner.Host, restoring bool) {
	machine, err := h.readMachine(ctx, into.Want.Settings)
	switch {
	case errors.Is(err, sshhost.ErrLocked):
		into.Access = planner.Busy
		into.Fault = err.Error()
	case errors.Is(err, sshhost.ErrSameMachine):
		into.Access = planner.Duplicate
		into.Fault = err.Error() + `, but apply runs one member on each host, under one address. Run "troupectl cert ` +
			`revoke NAME" for the new member, and add it with the address that the cluster has, or on another host`
	case err != nil:
		into.Access = planner.Unreachable
		into.Fault = err.Error()
	default:
		into.Access = planner.Locked
		into.Machine = machine
	}
	oldData := into.Data && into.Restore.Phase != planner.Restored
	if restoring && oldData && into.Unit == planner.Stopped && !h.revisionRead {
		var info snapshotfile.Info
		// If the database is corrupt, this call fails and the revision stays 0.
		out, _ := h.call(ctx, nil, "database", dataDir(into.Config.Settings))
		_ = json.Unmarshal([]byte(out), &info)
		h.revision, h.revisionRead = info.Revision, true
	}
	into.Revision = max(into.Revision, h.revision)
}

// gatherFacts runs a shell function that prints names and values, and returns them as a map. If the function times out,
// the host is treated as down, so that the run can continue with the other hosts. at names what was being read, for the
// error message.
func (h *host) gatherFacts(ctx context.Context, at string, function ...string) (map[string]string, error) {
	out, err := h.call(ctx, nil, function...)
	if errors.Is(err, sshhost.ErrTimeout) {
		h.giveUp(fmt.Errorf("%w, while it read %s", err, at))
		err = h.fault
	}
	return parseFacts(out), err
}

func (h *host) readMachine(ctx context.Context, want planner.Settings) (m planner.Machine, _ error) {
	facts, err := h.gatherFacts(ctx, "the service and "+clusterdir.ConfigDir, "machine")
	if err != nil {
		return m, err
	}
	if m, h.files, err = parseMachine(facts); err != nil {
		return m, err
	}
	h.unit = parseUnit(facts["unit"])
	h.dropIns = map[string]string{}
	for key, text := range facts {
		if file, isDropIn := strings.CutPrefix(key, "dropin:"); isDropIn {
			h.dropIns[file] = text
		}
	}
	dirs := dataDirs(want, m.Config.Settings)
	volumes := append([]string{"volumes", walDir(m.Config.Settings)}, dirs...)
	if facts, err = h.gatherFacts(ctx, dirs[0], volumes...); err != nil {
		return m, err
	}
	m.Data = facts["data"] != ""
	m.Staged = facts["staged"]
	m.Timeline = parseTimeline(facts["wal"], facts["forced"])
	if h.etcd != nil {
		if err := h.readEtcd(ctx, &m); err != nil {
			return m, err
		}
	}
	if dir := backupDir(want); dir != "" && (!m.Data || dir != backupDir(m.Config.Settings)) {
		m.Backup = h.readBackupDir(ctx, dir)
	}
	return m, h.fault
}

func (h *host) readBackupDir(ctx context.Context, dir string) planner.BackupDir {
	var state string
	if !h.backupHangs {
		var err error
		state, err = h.call(ctx, nil, "backup_state", dir)
		h.backupHangs = errors.Is(err, sshhost.ErrTimeout)
	}
	switch {
	case state == "used\n":
		return planner.BackupUsed
	case h.backupHangs, state == "missing\n" && !inDataVolume(dir):
		return planner.BackupMissing
	}
	return planner.BackupEmpty
}

// parseFacts parses the output of the shell function fact in host.bash: names and values, each followed by a zero byte.
func parseFacts(out string) map[string]string {
	facts := map[string]string{}
	for pair := range slices.Chunk(strings.Split(out, "\x00"), 2) {
		if len(pair) == 2 {
			facts[pair[0]] = pair[1]
		}
	}
	return facts
}

func parseMachine(facts map[string]string) (m planner.Machine, contents map[string][]byte, err error) {
	unit := parseUnit(facts["unit"])
	m = planner.Machine{Unit: unit.state(), Enabled: unit["UnitFileState"] == "enabled", Files: map[string]planner.File{},
		Refused:  unit["ActiveState"] == "failed" && unit["ExecMainStatus"] == "78",
		Retrying: unit["SubState"] == "auto-restart"}
	if version, installed := strings.CutPrefix(facts["package"], "installed "); installed {
		m.Version = version
	}
	arguments := facts["arguments"]
	otherSettings := arguments != "" && m.Unit == planner.Active && !usesConfig.MatchString(arguments)
	if version, replaced := facts["replaced"]; replaced || otherSettings {
		m.Replaced = cmp.Or(version, m.Version)
	}
	contents = map[string][]byte{}
	for key, value := range facts {
		switch kind, name, _ := strings.Cut(key, ":"); kind {
		case "digest":
			m.Files[name] = planner.File{Digest: value}
		case "content":
			if contents[name], err = base64.StdEncoding.DecodeString(value); err != nil {
				return m, nil, err
			}
			m.Files[name] = clusterdir.DescribeFile(name, contents[name])
		}
	}
	if text, exists := contents[clusterdir.ConfigFile]; exists {
		m.Config = clusterdir.ParseConfig(text)
	}
	_, m.MarksBootstrap = contents["apply/"+markBootstrap]
	_, m.Changing = contents["apply/"+markPrevious]
	_, m.Moving = contents["apply/"+markMoving]
	_, m.Halted = contents["apply/"+markHalted]
	if text, exists := contents["apply/"+markRestore]; exists {
		if err := json.Unmarshal(text, &m.Restore); err != nil {
			return m, nil, fmt.Errorf("%s/apply/%s: %w", clusterdir.ConfigDir, markRestore, err)
		}
	}
	return m, contents, nil
}

// unit holds the properties of a systemd unit, as `systemctl show` prints them.
type unit map[string]string

func parseUnit(text string) unit {
	u := unit{}
	for line := range strings.SplitSeq(text, "\n") {
		key, value, _ := strings.Cut(line, "=")
		u[key] = value
	}
	return u
}

// state returns whether the unit is stopped, starting or active. A unit with a queued systemd job counts as starting,
// because `systemctl --no-block` returns before the job runs.
func (u unit) state() planner.Unit {
	idle := u["Job"] == "" || u["Job"] == "0"
	switch active := u["ActiveState"]; {
	case u["SubState"] == "auto-restart", idle && (active == "inactive" || active == "failed"):
		return planner.Stopped
	case idle && active == "active", active == "reloading":
		return planner.Active
	}
	return planner.Starting
}

// dataDir returns the data directory of a member with these settings.
func dataDir(s planner.Settings) string {
	if s == nil {
		return clusterdir.DataDir
	}
	return servicePath(cmp.Or(s.Text("data-dir"), cmp.Or(s.Text("name"), "default")+".etcd"))
}

// walDir returns the WAL directory of a member with these settings.
func walDir(s planner.Settings) string {
	return servicePath(cmp.Or(s.Text("wal-dir"), dataDir(s)+"/member/wal"))
}

// servicePath resolves a path from the settings against the service's working directory.
func servicePath(dir string) string {
	if path.IsAbs(dir) {
		return path.Clean(dir)
	}
	return path.Join(serviceHome, dir)
}

// dataDirs returns the data directory of the desired settings and, if it differs, the data directory of the host's
// current settings.
func dataDirs(want, has planner.Settings) []string {
	return slices.Compact([]string{dataDir(want), dataDir(has)})
}

// backupDir returns the directory of the continuous backup, or "" if the backup is off or goes to a bucket.
func backupDir(s planner.Settings) string {
	if url := s.Text("backup-url"); url != "" {
		if dir, isDir := objectstore.LocalDir(url); isDir {
			return dir
		}
	}
	return ""
}

// inDataVolume reports whether dir is under serviceHome, where the service can create and write it without help.
func inDataVolume(dir string) bool { return strings.HasPrefix(dir, serviceHome+"/") }
