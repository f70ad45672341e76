package clusterdir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"filippo.io/age"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/troupectl/internal/planner"
)

const (
	keyBackupURL   = "backup-url"
	keyCredentials = "backup-credentials-file"
	keyEncryptTo   = "backup-encrypt-to"

	deliveredCredentials = ConfigDir + "/" + credentialsFile
)

// Setup is what the operator chooses for all members of a new cluster.
type Setup struct {
	Settings Settings
	// BackupURL turns the continuous backup on. CredentialsFile is the path of a file with the bucket's access keys.
	BackupURL, CredentialsFile string

	// etcd is set only by CreateFromEtcd. The other fields are then unused.
	etcd *EtcdCluster
}

var (
	// hiddenFromService matches the directories that systemd's ProtectHome= hides from the troupe service.
	hiddenFromService = regexp.MustCompile(`^/(home|root|run/user)(/|$)`)
	// unfitForUnit matches the characters that systemd would interpret as quoting, or cannot read in a path.
	unfitForUnit = regexp.MustCompile(`["'\\\pC]`)
)

// checkBackup returns an error for backup options with which the members could not write the continuous backup.
func (s Setup) checkBackup(local bool) error {
	if s.BackupURL == "" {
		if s.CredentialsFile != "" || s.Settings[keyEncryptTo] != nil {
			return errors.New("the backup's credentials and keys need --backup-url")
		}
		return nil
	}
	if _, err := objectstore.Open(s.BackupURL, s.CredentialsFile); err != nil {
		return fmt.Errorf("--backup-url: %w", err)
	}
	if _, err := continuous.ParseRecipients(s.Settings.text(keyEncryptTo)); err != nil {
		return fmt.Errorf("%s: %w", keyEncryptTo, err)
	}
	dir, isDir := objectstore.LocalDir(s.BackupURL)
	switch {
	case !isDir && s.CredentialsFile == "" && !strings.Contains(s.BackupURL, "credentials=instance"):
		return errors.New("a bucket needs --backup-credentials-file, or credentials=instance in its URL for the " +
			"role of each host")
	case isDir && s.CredentialsFile != "":
		return errors.New("--backup-credentials-file is for a bucket, and --backup-url is a directory")
	case !isDir || local:
		return nil
	case !filepath.IsAbs(s.BackupURL) && !strings.HasPrefix(s.BackupURL, "file:"):
		return errors.New("--backup-url must be the directory's full path, which is the same on all hosts")
	}
	return checkServiceDir(dir)
}

func checkServiceDir(dir string) error {
	switch {
	case hiddenFromService.MatchString(dir):
		return fmt.Errorf("the service cannot reach %q, because it is in a home directory; choose another", dir)
	case strings.HasPrefix(DataDir+"/", strings.TrimSuffix(dir, "/")+"/"), strings.HasPrefix(dir, DataDir+"/"):
		return fmt.Errorf("the backup needs a directory of its own, apart from %s", DataDir)
	case unfitForUnit.MatchString(dir):
		return fmt.Errorf("systemd cannot name %q; choose a path without quotes, backslashes and control characters", dir)
	}
	return nil
}

// createBackup generates the backup's encryption key, copies any credentials for the bucket into the cluster directory,
// and adds the continuous backup to the settings. It does nothing if setup has no BackupURL. Public keys that the
// operator has given in backup-encrypt-to are kept beside the generated key, so their secret keys can decrypt the
// backup too.
func (d *Dir) createBackup(setup Setup) error {
	if setup.BackupURL == "" {
		return nil
	}
	public, secret, err := continuous.NewKey()
	if err != nil {
		return err
	}
	if err := writeFile(d.BackupKey(), []byte(secret), secretMode); err != nil {
		return err
	}
	d.settings.set(keyEncryptTo, strings.TrimSuffix(public+","+d.settings.text(keyEncryptTo), ","))
	d.settings.set(keyBackupURL, setup.BackupURL)
	if dir, isDir := objectstore.LocalDir(setup.BackupURL); isDir {
		d.settings.set(keyBackupURL, dir)
	}
	if setup.CredentialsFile == "" {
		return nil
	}
	credentials, err := objectstore.ExtractCredentials(setup.CredentialsFile)
	if err != nil {
		return err
	}
	d.settings.set(keyCredentials, deliveredCredentials)
	if d.Local {
		d.settings.set(keyCredentials, filepath.Join(d.absolute, credentialsFile))
	}
	return writeFile(d.file(credentialsFile), credentials, secretMode)
}

// BackupURL returns the backup-url of the shared settings, or "" if the continuous backup is off.
func (d *Dir) BackupURL() string { return d.settings.text(keyBackupURL) }

// BackupKeyIsUnused reports whether a member with these settings encrypts its backup only to other keys than the
// cluster directory's backup.key. That need not be a mistake, because the operator may keep the other secret keys
// elsewhere. The result is false if backup.key cannot be read.
func (d *Dir) BackupKeyIsUnused(s planner.Settings) bool {
	identities, _ := continuous.ReadIdentities(d.BackupKey()) // the operator may keep backup.key offline
	recipients := s.Text(keyEncryptTo)
	return len(identities) > 0 && recipients != "" && !slices.ContainsFunc(identities, func(i age.Identity) bool {
		key, isX25519 := i.(*age.X25519Identity)
		return !isX25519 || strings.Contains(recipients, key.Recipient().String())
	})
}

// BackupKey returns the path of the backup's secret key.
func (d *Dir) BackupKey() string { return d.file(backupKeyFile) }

// copyCredentials copies the bucket's access keys into a member's folder, if the shared settings expect that file in
// /etc/troupe.
func (d *Dir) copyCredentials(m Member) error {
	if d.settings.text(keyCredentials) != deliveredCredentials {
		return nil
	}
	credentials, err := os.ReadFile(d.file(credentialsFile))
	if err != nil {
		return fmt.Errorf("the member needs the keys of the backup's bucket: %w", err)
	}
	return writeFile(filepath.Join(d.MemberFolder(m.Name), credentialsFile), credentials, secretMode)
}
