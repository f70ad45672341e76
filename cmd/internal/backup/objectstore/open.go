package objectstore

import (
	"errors"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
)

var (
	schemePattern = regexp.MustCompile(`^[a-zA-Z][a-zA-Z0-9+.-]*:`)
	errLocation   = errors.New("the URL must be a path, file:///PATH or s3://BUCKET/PREFIX")
)

// Open returns the object store at location, which is a path, file:///PATH or s3://BUCKET/PREFIX?PARAMETERS.
// credentialsFile, if set, holds S3 keys in the format of ~/.aws/credentials.
//
// Open does not access the object store, and does not read the credentials file. Its errors do not quote the URL,
// because a user may have put a secret in it.
func Open(location, credentialsFile string) (Store, error) {
	if isBucket(location) {
		return openBucket(location, credentialsFile)
	}
	top, err := parseDir(location)
	if err != nil {
		return nil, err
	}
	return newDirectory(top), nil
}

func isBucket(location string) bool {
	return strings.EqualFold(schemePattern.FindString(location), "s3:")
}

// LocalDir returns the absolute path of the local directory that location names. ok is false if location is a bucket or
// is invalid.
func LocalDir(location string) (path string, ok bool) {
	path, err := parseDir(location)
	return path, err == nil
}

func parseDir(location string) (string, error) {
	scheme := schemePattern.FindString(location)
	switch {
	case strings.EqualFold(scheme, "file:"):
		u, err := url.Parse(location)
		if err != nil || u.User != nil || u.Host != "" && u.Host != "localhost" || u.Path == "" ||
			strings.ContainsAny(location, "?#") {
			return "", errors.New("a file URL must be file:///PATH, with three slashes and no parameters")
		}
		return filepath.Clean(u.Path), nil
	case scheme != "" || strings.Contains(location, "://") || strings.TrimSpace(location) == "":
		return "", errLocation
	case strings.HasPrefix(location, "~/"):
		return "", errors.New("~ is not expanded in the path: give the full path")
	}
	return filepath.Abs(location)
}
