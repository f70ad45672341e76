// Package s3test runs S3 servers on loopback for tests: a fake that can misbehave, and SeaweedFS.
package s3test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Every server has one bucket and accepts these keys.
const (
	BucketName = "backups"
	AccessKey  = "TESTACCESSKEY0123456"
	SecretKey  = "test/secret+key0123456789abcdefghijklmno"
)

// Bucket tells a client how to reach a server.
type Bucket struct {
	// Endpoint is http://127.0.0.1:PORT.
	Endpoint string
}

// URL returns the location of a prefix, as for --backup-url.
func (b Bucket) URL(prefix string) string {
	return fmt.Sprintf("s3://%s/%s?endpoint=%s&region=us-east-1", BucketName, prefix, b.Endpoint)
}

// Env returns the variables to append to a child's environment: the keys, and empty values for the AWS and proxy
// settings that it would inherit.
func (b Bucket) Env() []string {
	var env []string
	for _, name := range inherited() {
		env = append(env, name+"=")
	}
	return append(env, "AWS_ACCESS_KEY_ID="+AccessKey, "AWS_SECRET_ACCESS_KEY="+SecretKey,
		"AWS_ENDPOINT_URL="+b.Endpoint)
}

// CredentialsFile writes the keys to a new file and returns its path.
func CredentialsFile(t testing.TB) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "credentials")
	text := fmt.Sprintf("[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n", AccessKey, SecretKey)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// ClearEnv removes the AWS and proxy settings from this process. Call it in TestMain if tests open a bucket themselves.
func ClearEnv() {
	for _, name := range inherited() {
		_ = os.Unsetenv(name) // the name is valid
	}
}

func inherited() (names []string) {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if strings.HasPrefix(name, "AWS_") || strings.HasSuffix(strings.ToUpper(name), "_PROXY") {
			names = append(names, name)
		}
	}
	return names
}
