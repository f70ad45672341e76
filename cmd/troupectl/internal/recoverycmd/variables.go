package recoverycmd

import (
	"cmp"
	"errors"
	"os"
)

// These environment variables can replace the flags that locate a backup.
//
// Members read the two shared variables (TROUPE_*) as well. Administrators load troupectl's settings into their shell
// from the file admin.env. If that file set the shared variables, a member started from the administrator's shell would
// claim the cluster's backup and write to it. So admin.env sets the TROUPECTL_* variables, which only troupectl reads.
const (
	urlVariable         = "TROUPECTL_BACKUP_URL"
	credentialsVariable = "TROUPECTL_BACKUP_CREDENTIALS_FILE"
	identityVariable    = "TROUPECTL_BACKUP_IDENTITY_FILE"

	sharedURLVariable         = "TROUPE_BACKUP_URL"
	sharedCredentialsVariable = "TROUPE_BACKUP_CREDENTIALS_FILE"
)

var backupVariables = []string{
	urlVariable, credentialsVariable, identityVariable, sharedURLVariable, sharedCredentialsVariable,
}

var errTwoBackups = errors.New(urlVariable + ", which admin.env sets, and " + sharedURLVariable +
	" name different backups; choose one with --url, or unset the other")

func (s *source) location() string {
	return cmp.Or(s.url, os.Getenv(urlVariable), os.Getenv(sharedURLVariable))
}

// checkLocation returns an error if no backup URL is set. Without --url, it also returns an error if the two URL
// variables name different backups, because either of them may be left over from other work.
func (s *source) checkLocation() error {
	switch shared := os.Getenv(sharedURLVariable); {
	case s.location() == "":
		return errors.New("name the backup with --url or " + urlVariable)
	case s.url == "" && shared != "" && shared != s.location():
		return errTwoBackups
	}
	return nil
}

// credentials returns the path of the credentials file. The flag takes precedence. Of the two variables, it prefers the
// one with the same prefix (TROUPECTL_ or TROUPE_) as the variable that supplied the URL.
func (s *source) credentials() string {
	own, shared := os.Getenv(credentialsVariable), os.Getenv(sharedCredentialsVariable)
	if s.location() == os.Getenv(urlVariable) {
		return cmp.Or(s.credentialsFile, own, shared)
	}
	return cmp.Or(s.credentialsFile, shared, own)
}
