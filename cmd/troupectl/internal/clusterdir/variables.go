package clusterdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"troupe/cmd/internal/shellword"
)

// The environment variables that tell troupectl where the continuous backup is, and how to read it. The daemon must
// never read these names. Otherwise a member started in the administrator's shell would begin to write to that backup.
const (
	urlVariable         = "TROUPECTL_BACKUP_URL"
	identityVariable    = "TROUPECTL_BACKUP_IDENTITY_FILE"
	credentialsVariable = "TROUPECTL_BACKUP_CREDENTIALS_FILE"
)

// unsetBackup is the first command in admin.env, the file of environment variables that points troupectl at a cluster.
// Suppose that a shell sources the admin.env of cluster A, and then the admin.env of cluster B, which has no backup.
// Without this line, A's backup variables would remain set, and troupectl would check or import A's backup for B.
const unsetBackup = "unset " + urlVariable + " " + identityVariable + " " + credentialsVariable

// unsetLogin precedes unsetBackup in admin.env. The admin.env of a cluster from etcd can export a password, which
// troupectl would otherwise send to the next cluster too.
const unsetLogin = "unset ETCDCTL_USER ETCDCTL_PASSWORD"

var endpointsLine = regexp.MustCompile(`(?m)^export ETCDCTL_ENDPOINTS=\S*`)

func export(name, value string) string { return "export " + name + "=" + shellword.Quote(value) }

// writeVariables creates admin.env. If the file already exists, only its ETCDCTL_ENDPOINTS line is updated, because the
// administrator may have edited the rest.
func (d *Dir) writeVariables() error {
	endpoints := export("ETCDCTL_ENDPOINTS", d.Endpoints())
	text, err := os.ReadFile(d.Variables())
	if err == nil {
		return writeFile(d.Variables(), endpointsLine.ReplaceAllLiteral(text, []byte(endpoints)), secretMode)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	lines := []string{
		"# With these variables, troupectl and etcdctl act as root. Correct the paths if you move this directory.",
		unsetLogin,
		unsetBackup,
		endpoints,
	}
	lines = append(lines, d.adminVariables()...)
	for _, v := range d.backupVariables() {
		if v.value != "" {
			lines = append(lines, export(v.name, v.value))
		}
	}
	return writeFile(d.Variables(), []byte(strings.Join(lines, "\n")+"\n"), secretMode)
}

// variable is an environment variable in admin.env whose value is derived from the backup settings.
type variable struct {
	name string
	// value is "" if admin.env should not set the variable.
	value string
	// generated are the values that init or apply may have written. Any other value is the administrator's.
	generated []string
}

func (d *Dir) backupVariables() []variable {
	url := variable{name: urlVariable, value: d.BackupURL(), generated: d.record.BackupURLs}
	identity := variable{name: identityVariable}
	if _, err := os.Stat(d.BackupKey()); err == nil && url.value != "" {
		identity.value = filepath.Join(d.absolute, backupKeyFile)
	}
	credentials := variable{name: credentialsVariable, generated: []string{filepath.Join(d.absolute, credentialsFile)}}
	if _, err := os.Stat(d.file(credentialsFile)); err == nil && d.settings.text(keyCredentials) != "" {
		credentials.value = credentials.generated[0]
	}
	return []variable{url, identity, credentials}
}

// update returns the lines of the shell file admin.env, with the first line that sets the variable v brought up to
// date, or removed if v has no value. If the administrator has changed that line or commented it out, the line is kept,
// and edited reports whether v has a value that needs a different line. If v has a value but no line, one is inserted
// right after the command unsetBackup, so that the administrator's later lines override it.
func (v variable) update(lines []string) (_ []string, edited bool) {
	var next []string
	if v.value != "" {
		next = []string{export(v.name, v.value)}
	}
	i := slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, v.name+"=") })
	switch {
	case i < 0:
		return slices.Insert(lines, slices.Index(lines, unsetBackup)+1, next...), false
	case slices.ContainsFunc(v.generated, func(old string) bool { return lines[i] == export(v.name, old) }):
		return slices.Replace(lines, i, i+1, next...), false
	}
	return lines, v.value != "" && lines[i] != next[0]
}

// FollowBackup updates the TROUPECTL_BACKUP_* variables in admin.env, the administrator's shell file, to match the
// members' settings in settings.yaml. Call it only once the members run with those settings, because until then a
// restore must read the previous backup.
func (d *Dir) FollowBackup() (warnings []string) {
	err := editInPlace(d.Variables(), func(text string) string {
		lines := strings.Split(withUnset(text), "\n")
		for _, v := range d.backupVariables() {
			var edited bool
			if lines, edited = v.update(lines); edited && v.name == urlVariable {
				warnings = append(warnings, fmt.Sprintf("the members write their backup to %s, but %s in %s has another "+
					"value. Correct that line, or a restore may read an abandoned backup. If the value is intended, put "+
					"the line %q before it", v.value, v.name, d.Variables(), export(v.name, v.value)))
			}
		}
		return strings.Join(lines, "\n")
	})
	if err != nil {
		warnings = append(warnings, fmt.Sprintf("%s may name the wrong backup, and could not be corrected: %v",
			d.Variables(), err))
	}
	return warnings
}

// UpgradeVariables adds the lines unsetLogin and unsetBackup to an admin.env from an earlier release. A failure is only
// a warning, because the administrator may have made the file read-only.
func (d *Dir) UpgradeVariables() (warnings []string) {
	if err := editInPlace(d.Variables(), withUnset); err != nil {
		return []string{fmt.Sprintf("%s may leave another cluster's variables in a shell, and could not be corrected: %v",
			d.Variables(), err)}
	}
	return nil
}

func withUnset(text string) string {
	for _, line := range []string{unsetBackup, unsetLogin} {
		if !strings.Contains(text, line) {
			text = line + "\n" + text
		}
	}
	return text
}

// editInPlace applies edit to a file's content, if the file exists. It overwrites the file instead of replacing it,
// which preserves the owner, the mode and any link. That matters because a cron job of root may run `cert list` in
// another user's cluster directory, and a replaced file would then belong to root.
func editInPlace(path string, edit func(string) string) error {
	old, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	text := edit(string(old))
	if text == string(old) {
		return nil
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	// Extend the file with blank lines first. If the disk is full, that write fails before the old text is overwritten.
	_, err = file.WriteAt([]byte(strings.Repeat("\n", max(0, len(text)-len(old)))), int64(len(old)))
	if err == nil {
		_, err = file.WriteAt([]byte(text), 0)
	}
	if err == nil {
		err = file.Truncate(int64(len(text)))
	}
	return errors.Join(err, file.Sync(), file.Close())
}
