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
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"troupe/cmd/internal/configfile"
)

// The settings of the audit log that init turns on. A member keeps two files of up to auditLogBytes each. The entry for
// a put takes about 200 bytes.
const (
	auditLogPath  = "/var/log/troupe/audit.log"
	auditLogBytes = "500000000"

	keyAuditLog   = "audit-log"
	keyAuditBytes = "audit-log-max-bytes"
)

const settingsHeader = "# The settings of all members. After an edit, run troupectl apply, or repeat it in their " +
	"troupe.yaml.\n# settings-NAME.yaml can have other values for one member. null leaves a key out.\n"

// Settings holds keys of troupe.yaml with their values, as in settings.yaml or settings-NAME.yaml. Each value is JSON,
// which is also valid YAML. The value null removes a key that would otherwise be written to troupe.yaml by default.
type Settings map[string]json.RawMessage

var (
	settingKey = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)
	// plainValue matches booleans and integers. They are written without quotes, because etcd would reject a string.
	plainValue = regexp.MustCompile(`^(true|false|0|-?[1-9]\d{0,17})$`)
	// ownKey matches the keys that Dir.Render writes for each member.
	ownKey = regexp.MustCompile(`^(name|data-dir|(listen|advertise)-client-urls|(listen|initial-advertise)-peer-urls|` +
		`initial-cluster(-token|-state)?|learner-role|(client|peer)-transport-security)$`)
	// identityKey matches the subset of ownKey whose values follow from the member list. No settings file may set them.
	identityKey = regexp.MustCompile(`^(name|initial-advertise-peer-urls|initial-cluster(-token|-state)?|learner-role)$`)
)

// ParseSettings parses arguments of the form KEY=VALUE. An empty value becomes null, which removes init's default for
// that key.
func ParseSettings(arguments []string) (Settings, error) {
	s := Settings{}
	for _, argument := range arguments {
		key, value, found := strings.Cut(strings.TrimPrefix(argument, "--"), "=")
		switch {
		case !found || !settingKey.MatchString(key):
			return nil, errors.New("write a flag of troupe as KEY=VALUE, such as listen-metrics-urls=http://0.0.0.0:2381")
		case !utf8.ValidString(value) || strings.ContainsFunc(value, unicode.IsControl):
			return nil, fmt.Errorf("the value of %s has a line break, a control character or invalid UTF-8", key)
		case s[key] != nil:
			return nil, fmt.Errorf("%s is given twice; give a list as one value, with commas", key)
		case key == keyBackupURL || key == keyCredentials:
			return nil, fmt.Errorf("use init's own flag --%s", key)
		case value == "":
			s[key] = json.RawMessage("null")
		case plainValue.MatchString(value):
			s[key] = json.RawMessage(value)
		default:
			s.set(key, value)
		}
	}
	return s, s.check(true)
}

func (s Settings) check(shared bool) error {
	for _, key := range slices.Sorted(maps.Keys(s)) {
		if err := CheckKey(key, shared); err != nil {
			return err
		}
	}
	return nil
}

// CheckKey returns an error if key is not allowed in a settings file. If shared is set, that file is settings.yaml.
// Otherwise it is a member's settings-NAME.yaml.
func CheckKey(key string, shared bool) error {
	switch {
	case !settingKey.MatchString(key):
		return fmt.Errorf("%q is not the name of a flag, in lower case", key)
	case key == "force-new-cluster":
		return errors.New("force-new-cluster would make each member a cluster of its own; give it to one, for one start")
	case identityKey.MatchString(key):
		return fmt.Errorf("%s is written for each member, from the list of members; leave it out", key)
	case shared && topLevelTLSKey.MatchString(key):
		return errors.New(misplacedTLSKey(key, "its settings-NAME.yaml"))
	case shared && ownKey.MatchString(key):
		return fmt.Errorf("%s is written for each member; to change it, put it into that member's settings-NAME.yaml", key)
	}
	return nil
}

func (s Settings) set(key, value string) {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false) // keep the & in a URL readable
	_ = encoder.Encode(value)    // a string always encodes
	s[key] = json.RawMessage(strings.TrimSpace(text.String()))
}

// text returns the value of key if the value is a string, and otherwise "".
func (s Settings) text(key string) (value string) {
	_ = json.Unmarshal(s[key], &value)
	return value
}

// over copies s into defaults, overwriting equal keys, and returns defaults.
func (s Settings) over(defaults Settings) Settings {
	maps.Copy(defaults, s)
	return defaults
}

func (s Settings) encode() (text []byte) {
	for _, key := range slices.Sorted(maps.Keys(s)) {
		text = fmt.Appendf(text, "%s: %s\n", key, s[key])
	}
	return text
}

// SettingsFile returns the path of the settings that all members share.
func (d *Dir) SettingsFile() string { return d.file(settingsFile) }

// HasOwnSettings reports whether the operator has given settings beyond those of the audit log and the backup.
func (d *Dir) HasOwnSettings() bool {
	written := []string{keyAuditLog, keyAuditBytes, keyBackupURL, keyCredentials, keyEncryptTo}
	return slices.ContainsFunc(slices.Collect(maps.Keys(d.settings)), func(key string) bool {
		return !slices.Contains(written, key)
	})
}

// createSettings writes settings.yaml with init's defaults, overridden by the operator's settings. The audit log is on
// by default, except for Kubernetes. Kubernetes has its own audit log, and writes so much that troupe's audit log would
// cover only a few hours. A cluster that is taken over from etcd gets etcd's settings, and none of these defaults.
func (d *Dir) createSettings(setup Setup) error {
	if setup.etcd != nil {
		return d.divideSettings(setup.etcd.Members)
	}
	defaults := Settings{}
	if !d.Kubernetes {
		defaults.set(keyAuditLog, auditLogPath)
	}
	if !d.Kubernetes && d.Local {
		defaults.set(keyAuditLog, filepath.Join(d.absolute, filepath.Base(auditLogPath)))
	}
	d.settings = setup.Settings.over(defaults)
	if d.settings.text(keyAuditLog) != "" {
		d.settings = d.settings.over(Settings{keyAuditBytes: json.RawMessage(auditLogBytes)})
	}
	if err := d.createBackup(setup); err != nil {
		return err
	}
	return writeFile(d.SettingsFile(), append([]byte(settingsHeader), d.settings.encode()...), secretMode)
}

// OwnSettingsFile returns the path of one member's settings.
func (d *Dir) OwnSettingsFile(name string) string { return d.file("settings-" + name + ".yaml") }

// readSettings reads settings.yaml and the members' settings-NAME.yaml. A missing file is not an error, and a directory
// from a release before 0.12.0 has none of them.
func (d *Dir) readSettings(members []Member) (err error) {
	d.Warnings = nil
	d.misread = map[string][]string{}
	if err := d.checkSettingsFiles(); err != nil {
		return err
	}
	if d.settings, err = d.readSettingsFile(d.SettingsFile(), true); err != nil {
		return err
	}
	d.own = map[string]Settings{}
	for _, m := range members {
		if d.own[m.Name], err = d.readSettingsFile(d.OwnSettingsFile(m.Name), false); err != nil {
			return err
		}
	}
	for _, name := range d.unusedSettings(members) {
		d.Warnings = append(d.Warnings, d.OwnSettingsFile(name)+" does not count, because no member has that name")
	}
	return nil
}

// checkSettingsFiles returns an error for two operator errors that would silently drop settings: a settings file that
// ends in .yml instead of .yaml, and an empty settings.yaml.
func (d *Dir) checkSettingsFiles() error {
	for _, pattern := range []string{"settings.yml", "settings-*.yml"} {
		if files, _ := fs.Glob(os.DirFS(d.Path), pattern); len(files) > 0 { // the patterns are valid
			return fmt.Errorf("%s would not be read; move its lines to %s, and remove it", d.file(files[0]),
				d.file(strings.TrimSuffix(files[0], ".yml")+".yaml"))
		}
	}
	if isBlank(d.SettingsFile()) {
		return fmt.Errorf("%s is empty, which would drop every shared setting. Put its lines back; if you want none, "+
			"write a comment into it", d.SettingsFile())
	}
	return nil
}

func isBlank(path string) bool {
	text, err := os.ReadFile(path)
	return err == nil && strings.TrimSpace(string(text)) == ""
}

// unusedSettings returns each NAME for which a settings-NAME.yaml exists, although no member has that name.
func (d *Dir) unusedSettings(members []Member) (names []string) {
	files, _ := fs.Glob(os.DirFS(d.Path), "settings-*.yaml") // the pattern is valid
	for _, file := range files {
		name := strings.TrimSuffix(strings.TrimPrefix(file, "settings-"), ".yaml")
		if _, listed := (Cluster{Members: members}).Member(name); !listed {
			names = append(names, name)
		}
	}
	return names
}

// CheckSettingsNames returns an error if there is a settings-NAME.yaml, but no member has ever been called NAME. The
// file of a revoked member is allowed, because it must not block that member's removal, and may be meant for a
// replacement with the same name.
func (d *Dir) CheckSettingsNames() error {
	for _, name := range d.unusedSettings(d.Members) {
		if !slices.ContainsFunc(d.Certificates(), func(c Certificate) bool { return c.Kind == Peer && c.Name == name }) {
			return fmt.Errorf("%s would not be read, because no member has that name; rename or remove it",
				d.OwnSettingsFile(name))
		}
	}
	return nil
}

func (d *Dir) readSettingsFile(path string, shared bool) (Settings, error) {
	file, err := configfile.Read(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, errors.New(strings.TrimPrefix(err.Error(), "--config-file: "))
	}
	for _, warning := range file.Warnings {
		d.Warnings = append(d.Warnings, strings.TrimPrefix(warning, "--config-file "))
	}
	d.misread[path] = misreadIn(file)
	if isBlank(path) {
		d.misread[path] = []string{path + " is empty, which would drop that member's own settings. Put its lines back; " +
			"if you want none, delete the file"}
	}
	// Dir.mistakes reports a misplaced allowed-cn or allowed-hostname. A directory of release 0.13.0 may have these keys,
	// and an error here would also keep `apply` from delivering revocations.
	others := maps.Clone(file.Written)
	maps.DeleteFunc(others, func(key string, _ json.RawMessage) bool { return strings.HasPrefix(key, "allowed-") })
	if err := Settings(others).check(shared); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return file.Written, nil
}

// sharedConfig returns the last part of a member's troupe.yaml: the defaults, overridden by settings.yaml and then by
// settings-NAME.yaml. The generated file replaces the troupe.yaml of the Debian package, so the defaults repeat the
// values of the package's file. A cluster for Kubernetes gets no default compaction, and a cluster that was taken over
// from etcd gets no defaults at all.
func (d *Dir) sharedConfig(m Member) []byte {
	defaults := Settings{"auto-defrag-percent": json.RawMessage("40")}
	if !d.Kubernetes {
		defaults["auto-compaction-retention"] = json.RawMessage("1h")
	}
	if d.FromEtcd != nil { // the default compaction would delete revisions that etcd has kept
		clear(defaults)
	}
	s := d.own[m.Name].over(d.settings.over(defaults))
	maps.DeleteFunc(s, func(_ string, value json.RawMessage) bool { return string(value) == "null" })
	if path := s.text(keyAuditLog); d.Local && path != "" { // local members share a machine, so each needs its own file
		s.set(keyAuditLog, filepath.Join(filepath.Dir(path), m.Name+"-"+filepath.Base(path)))
	}
	return s.encode()
}

// Unshared returns the keys that another member's troupe.yaml in members/ sets, but that m's troupe.yaml lacks. It
// ignores keys that come from the other member's settings-NAME.yaml.
func (d *Dir) Unshared(m Member) (keys []string) {
	own, err := configfile.Read(d.Config(m))
	if err != nil {
		return nil
	}
	for _, other := range d.Members {
		file, err := configfile.Read(d.Config(other))
		if err != nil { // the folder may have been deleted
			continue
		}
		for key := range file.Written {
			if own.Written[key] == nil && d.own[other.Name][key] == nil {
				keys = append(keys, key)
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(keys)))
}
