package recoverycmd

import (
	"cmp"
	"errors"
	"os"
)

// Variables that stand for the flags that name a backup.
//
// A member reads the shared ones too. One that is started in the administrator's shell would then claim the cluster's
// archive and write to it, so admin.env sets those that only troupectl reads.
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

// checkLocation refuses to choose between two variables, because either may be left over from other work.
func (s *source) checkLocation() error {
	switch shared := os.Getenv(sharedURLVariable); {
	case s.location() == "":
		return errors.New("name the backup with --url or " + urlVariable)
	case s.url == "" && shared != "" && shared != s.location():
		return errTwoBackups
	}
	return nil
}

// credentials prefers the file that was set together with the URL.
func (s *source) credentials() string {
	own, shared := os.Getenv(credentialsVariable), os.Getenv(sharedCredentialsVariable)
	if s.location() == os.Getenv(urlVariable) {
		return cmp.Or(s.credentialsFile, own, shared)
	}
	return cmp.Or(s.credentialsFile, shared, own)
}
