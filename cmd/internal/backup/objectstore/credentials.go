package objectstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"troupe/proto/printable"
)

// keys are the credentials that sign S3 requests. Only temporary credentials have a token.
type keys struct{ id, secret, token string }

// redact removes the keys from text. Servers quote the access key, and sometimes the token, in their error messages.
func (k keys) redact(text string) string {
	for _, key := range []string{k.token, k.secret, k.id} {
		if key != "" {
			text = strings.NewReplacer(key, "***", url.QueryEscape(key), "***").Replace(text)
		}
	}
	return text
}

// keySource returns the keys for a request.
type keySource func(ctx context.Context) (keys, error)

var errNoCredentials = errors.New("no S3 credentials: give a credentials file, set AWS_ACCESS_KEY_ID and " +
	"AWS_SECRET_ACCESS_KEY, or add credentials=instance to the URL to use the role of this machine or pod")

// chooseKeys picks one source of credentials. If that source fails, there is no fallback to another source, because
// requests would then run under an identity that nobody chose.
func chooseKeys(file string, instance bool, transport *http.Transport) (keySource, error) {
	env := keys{getenv("AWS_ACCESS_KEY_ID"), getenv("AWS_SECRET_ACCESS_KEY"), getenv("AWS_SESSION_TOKEN")}
	switch f := chooseFile(file); {
	case instance && file != "":
		return nil, errors.New("give either a credentials file or credentials=instance, not both")
	case instance:
		return instanceKeys(transport), nil
	case f != nil:
		return f.read, nil
	case env.id != "" && env.secret != "":
		return func(context.Context) (keys, error) { return env, nil }, nil
	case env.id != "" || env.secret != "":
		return noKeys(errors.New("only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set")), nil
	}
	return noKeys(errNoCredentials), nil
}

// chooseFile returns the credentials file to use. It returns nil if no file is given and the keys are in environment
// variables, or if it would use ~/.aws/credentials and there is no home directory.
func chooseFile(given string) *keyFile {
	if given == "" && getenv("AWS_ACCESS_KEY_ID")+getenv("AWS_SECRET_ACCESS_KEY") != "" {
		return nil
	}
	if path := cmp.Or(given, getenv("AWS_SHARED_CREDENTIALS_FILE")); path != "" {
		return newKeyFile(path)
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return nil
	}
	f := newKeyFile(filepath.Join(home, ".aws", "credentials"))
	f.usual = true
	return f
}

func noKeys(err error) keySource { return func(context.Context) (keys, error) { return keys{}, err } }

// instanceKeys gets and renews the keys of an EC2 instance, an ECS task, an EKS pod or a web identity.
func instanceKeys(transport *http.Transport) keySource {
	transport = transport.Clone()
	transport.Proxy = func(r *http.Request) (*url.URL, error) {
		if ip, err := netip.ParseAddr(r.URL.Hostname()); err == nil && ip.IsLinkLocalUnicast() {
			return nil, nil // through a proxy, the metadata service would return the keys of the proxy's machine
		}
		return http.ProxyFromEnvironment(r)
	}
	cache := credentials.New(&credentials.IAM{Client: &http.Client{Transport: transport}})
	return func(ctx context.Context) (keys, error) {
		bounded, cancel := context.WithTimeout(ctx, defaultStallTimeout)
		defer cancel()
		v, err := cache.GetWithContext(&credentials.CredContext{Context: bounded})
		if err == nil && (v.AccessKeyID == "" || v.SecretAccessKey == "") {
			err = errors.New("the response has no keys")
		}
		if err != nil {
			text := fmt.Sprintf("getting the instance's credentials: %.*s", messageRunesMax, err)
			err = &requestError{text: printable.String(text), transient: bounded.Err() == nil}
			return keys{}, cmp.Or(ctx.Err(), err)
		}
		return keys{v.AccessKeyID, v.SecretAccessKey, v.SessionToken}, nil
	}
}
