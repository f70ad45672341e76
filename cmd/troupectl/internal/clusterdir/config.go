package clusterdir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"troupe/cmd/internal/configfile"
	"troupe/cmd/troupectl/internal/planner"
)

const (
	keyMembers = "initial-cluster"
	keyState   = "initial-cluster-state"
	keyRole    = "learner-role"
)

// ParseConfig reads a troupe.yaml as the daemon does.
func ParseConfig(text []byte) planner.Config {
	file, err := configfile.Parse(ConfigFile, text)
	if err != nil {
		return planner.Config{Broken: strings.TrimPrefix(err.Error(), "--config-file: ")}
	}
	var values Settings
	_ = json.Unmarshal(file.Folded, &values) // cannot fail: Parse has validated file.Folded
	state := values.text(keyState)
	role := values.text(keyRole)
	c := planner.Config{Settings: planner.Settings{},
		Members: values.text(keyMembers), New: state == "new" || state == "", Learner: role == "auto"}
	for key, value := range values {
		initial := key == keyMembers || key == keyState && state != "auto" ||
			key == keyRole && (role == "auto" || role == "manual")
		if !initial && string(value) != "null" {
			c.Settings[key] = string(value)
		}
	}
	return c
}

var (
	membersLine = regexp.MustCompile(`(?m)^` + keyMembers + `:.*`)
	stateOfLine = regexp.MustCompile(`(?m)^` + keyState + `:.*`)
)

// UpdateInitialCluster returns the troupe.yaml in text with new values for initial-cluster and initial-cluster-state.
// Normally it replaces just those two lines, and keeps all others. If that does not give the intended settings, for
// example because a value spans several lines, it encodes the whole file anew, without comments.
func UpdateInitialCluster(text []byte, a planner.BootstrapSettings) []byte {
	before := ParseConfig(text)
	edited := membersLine.ReplaceAllLiteral(text, fmt.Appendf(nil, "%s: %q", keyMembers, a.Members))
	edited = stateOfLine.ReplaceAllLiteral(edited, []byte(stateLine(a)))
	if after := ParseConfig(edited); after.BootstrapSettings == a && maps.Equal(after.Settings, before.Settings) {
		return edited
	}
	all := Settings{}
	for key, value := range before.Settings {
		all[key] = json.RawMessage(value)
	}
	all.set(keyMembers, a.Members)
	if a.Learner {
		all.set(keyRole, "auto")
	}
	return fmt.Appendln(all.encode(), stateLine(a))
}

func (d *Dir) folderConfig(m Member) planner.Config {
	text, err := os.ReadFile(d.Config(m))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return planner.Config{}
	case err != nil:
		return planner.Config{Broken: err.Error()}
	}
	return ParseConfig(text)
}

// UpdateFolder brings the troupe.yaml in a member's folder up to date. If keep is set, it saves a copy of the old file
// in replaced/.
func (d *Dir) UpdateFolder(m Member, a planner.BootstrapSettings, keep bool) error {
	old, err := os.ReadFile(d.Config(m))
	if err != nil {
		return err
	}
	text := d.Render(m, a)
	if maps.Equal(ParseConfig(old).Settings, ParseConfig(text).Settings) {
		text = UpdateInitialCluster(old, a)
	}
	if keep {
		name := m.Name + "-" + d.now.UTC().Format(StampLayout) + ".yaml"
		if err := writeFile(filepath.Join(d.file(replacedFolder), name), old, secretMode); err != nil {
			return err
		}
	}
	return writeFile(d.Config(m), text, publicMode)
}

// StampLayout is the time format in the names of the files and folders that apply keeps, such as replaced settings.
const StampLayout = "20060102T150405.000Z"
