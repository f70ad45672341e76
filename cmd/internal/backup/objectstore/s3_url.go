package objectstore

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"troupe/proto/urltext"
)

// s3Config is the configuration of a bucket, taken from an s3:// URL and from environment variables.
type s3Config struct {
	bucket string
	// prefix is empty or ends with a slash.
	prefix   string
	endpoint url.URL
	region   string
	lookup   minio.BucketLookupType
	caFile   string
	// instance selects the credentials that the cloud provides to this machine or pod.
	instance bool
}

var (
	parameterNames = []string{"endpoint", "region", "addressing", "ca-file", "credentials"}
	lookups        = map[string]minio.BucketLookupType{
		"": minio.BucketLookupAuto, "path": minio.BucketLookupPath, "virtual": minio.BucketLookupDNS,
	}
	// wordPattern matches names of unknown URL parameters that are safe to quote in an error, because they do not look
	// like a secret key.
	wordPattern   = regexp.MustCompile(`^[a-zA-Z][a-zA-Z_-]{0,18}$`)
	regionPattern = regexp.MustCompile(`^[\w.:-]{1,64}$`)

	errUserinfo = errors.New("the URL must not hold credentials: use a credentials file, or AWS_ACCESS_KEY_ID and " +
		"AWS_SECRET_ACCESS_KEY (write an @ in the prefix as %40)")
)

func parseS3(location string) (c s3Config, err error) {
	// Search for the @ directly. If the secret contains a slash, url.Parse does not recognize the user information.
	if strings.Contains(location, "@") {
		return c, errUserinfo
	}
	u, err := url.Parse(location)
	if err != nil || strings.Contains(location, "#") {
		return c, errors.New("the URL is malformed: write s3://BUCKET/PREFIX?NAME=VALUE&NAME=VALUE")
	}
	c.bucket = u.Host
	if c.bucket == "" {
		return c, errors.New("the URL names no bucket: write s3://BUCKET/PREFIX")
	}
	if u.Port() != "" || s3utils.CheckValidBucketName(c.bucket) != nil {
		return c, errors.New("the URL's bucket name is not valid: write s3://BUCKET/PREFIX, and a server as " +
			"?endpoint=https://HOST:PORT")
	}
	if prefix := strings.Trim(u.Path, "/"); prefix != "" {
		if !fs.ValidPath(prefix) || prefix == "." {
			return c, errors.New("the URL's prefix must be UTF-8 and have no empty, . or .. element")
		}
		c.prefix = prefix + "/"
	}
	query, err := parseParameters(u.RawQuery)
	if err != nil {
		return c, err
	}
	if c.endpoint, err = parseEndpoint(query.Get("endpoint")); err != nil {
		return c, err
	}
	c.region = cmp.Or(query.Get("region"), getenv("AWS_REGION"), getenv("AWS_DEFAULT_REGION"),
		s3utils.GetRegionFromURL(c.endpoint), "us-east-1")
	if !regionPattern.MatchString(c.region) {
		return c, errors.New("the region, from the URL, AWS_REGION or AWS_DEFAULT_REGION, is not a name like us-east-1")
	}
	var known bool
	c.lookup, known = lookups[query.Get("addressing")]
	if !known {
		return c, errors.New("the URL parameter addressing must be path or virtual")
	}
	c.instance = query.Has("credentials")
	if c.instance && query.Get("credentials") != "instance" {
		return c, errors.New("the URL parameter credentials can only be instance")
	}
	c.caFile = cmp.Or(query.Get("ca-file"), getenv("AWS_CA_BUNDLE"))
	return c, nil
}

func parseParameters(raw string) (url.Values, error) {
	query, err := url.ParseQuery(raw)
	if err != nil {
		return nil, errors.New("the URL's parameters are malformed: write ?NAME=VALUE&NAME=VALUE")
	}
	for name, values := range query {
		switch known := slices.Contains(parameterNames, name); {
		case !known:
			if values[0] == "" || !wordPattern.MatchString(name) {
				name = "(not shown)"
			}
			return nil, fmt.Errorf("unknown URL parameter %s: the parameters are %s", name,
				strings.Join(parameterNames, ", "))
		case len(values) > 1 || values[0] == "":
			// Reject an empty value. Otherwise endpoint=$VAR with an unset shell variable would send the backup to AWS.
			return nil, fmt.Errorf("the URL parameter %s needs exactly one value", name)
		}
	}
	return query, nil
}

func parseEndpoint(parameter string) (url.URL, error) {
	text := cmp.Or(parameter, getenv("AWS_ENDPOINT_URL_S3"), getenv("AWS_ENDPOINT_URL"), "s3.amazonaws.com")
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := urltext.Parse(text)
	if err != nil || strings.ContainsAny(text, "@?#") || u.Scheme != "http" && u.Scheme != "https" ||
		strings.Trim(u.Path, "/") != "" || !s3utils.IsValidDomain(u.Hostname()) && !s3utils.IsValidIP(u.Hostname()) {
		return url.URL{}, errors.New("the endpoint, from the URL, AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL, must be " +
			"https://HOST[:PORT] or http://HOST[:PORT], without credentials or a path")
	}
	return url.URL{Scheme: u.Scheme, Host: u.Host}, nil
}

// getenv returns an environment variable without surrounding white space. A value that comes from a file or a
// Kubernetes secret often ends with a newline.
func getenv(name string) string { return strings.TrimSpace(os.Getenv(name)) }
