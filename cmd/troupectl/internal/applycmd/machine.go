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

// The marks in /etc/troupe/apply.
const (
	markFound    = "found"
	markPrevious = "previous.yaml"
	markRestore  = "restore"
)

// serviceHome is the service's working directory, and writable for it.
const serviceHome = "/var/lib/troupe"

// observe fills in what the host shows over ssh.
func (h *host) observe(ctx context.Context, into *planner.Host, restoring bool) {
	machine, err := h.readMachine(ctx, into.Want.Settings)
	switch {
	case errors.Is(err, sshhost.ErrLocked):
		into.Access = planner.Busy
		into.Fault = err.Error()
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
		out, _ := h.call(ctx, nil, "database", dataDir(into.Config.Settings)) // a damaged one shows no revision
		_ = json.Unmarshal([]byte(out), &info)
		h.revision, h.revisionRead = info.Revision, true
	}
	into.Revision = max(into.Revision, h.revision)
}

func (h *host) readMachine(ctx context.Context, want planner.Settings) (m planner.Machine, _ error) {
	out, err := h.call(ctx, nil, "machine")
	if err != nil {
		return m, err
	}
	facts := parseFacts(out)
	m, h.files, err = parseMachine(facts)
	if err != nil {
		return m, err
	}
	if out, err = h.call(ctx, nil, slices.Concat([]string{"volumes", backupDir(want)},
		dataDirs(want, m.Config.Settings))...); err != nil {
		return m, err
	}
	facts = parseFacts(out)
	m.Data = facts["data"] != ""
	m.Staged = facts["staged"]
	switch dir := backupDir(want); {
	case facts["backup"] == "used":
		m.Backup = planner.BackupUsed
	case facts["backup"] == "missing" && !inDataVolume(dir):
		m.Backup = planner.BackupMissing
	}
	return m, nil
}

// parseFacts reads the output of fact in host.bash.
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
		Refused: unit["ActiveState"] == "failed" && unit["ExecMainStatus"] == "78"}
	if version, installed := strings.CutPrefix(facts["package"], "installed "); installed {
		m.Version = version
	}
	if version, replaced := facts["replaced"]; replaced {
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
	_, m.Found = contents["apply/"+markFound]
	_, m.Changing = contents["apply/"+markPrevious]
	if text, exists := contents["apply/"+markRestore]; exists {
		if err := json.Unmarshal(text, &m.Restore); err != nil {
			return m, nil, fmt.Errorf("%s/apply/%s: %w", clusterdir.ConfigDir, markRestore, err)
		}
	}
	return m, contents, nil
}

// unit has the properties that systemctl shows.
type unit map[string]string

func parseUnit(text string) unit {
	u := unit{}
	for line := range strings.SplitSeq(text, "\n") {
		key, value, _ := strings.Cut(line, "=")
		u[key] = value
	}
	return u
}

// state counts a unit with a queued job as starting, because systemctl --no-block returns before the job runs.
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

// dataDir returns where a member with these settings has its data.
func dataDir(s planner.Settings) string {
	if s == nil {
		return clusterdir.DataDir
	}
	dir := cmp.Or(s.Text("data-dir"), cmp.Or(s.Text("name"), "default")+".etcd")
	if path.IsAbs(dir) {
		return path.Clean(dir)
	}
	return path.Join(serviceHome, dir)
}

// dataDirs returns where a host should have its data, and where it may have some.
func dataDirs(want, has planner.Settings) []string {
	return slices.Compact([]string{dataDir(want), dataDir(has)})
}

// backupDir returns the directory of the continuous backup, or "".
func backupDir(s planner.Settings) string {
	if url := s.Text("backup-url"); url != "" {
		if dir, isDir := objectstore.LocalDir(url); isDir {
			return dir
		}
	}
	return ""
}

// inDataVolume reports whether the service can create and write a directory by itself.
func inDataVolume(dir string) bool { return strings.HasPrefix(dir, serviceHome+"/") }
