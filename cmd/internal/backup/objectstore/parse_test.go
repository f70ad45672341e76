package objectstore

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/minio/minio-go/v7"
)

// These tests only parse. They make no client.

func TestLocalDir(t *testing.T) {
	relative, err := filepath.Abs("a:b")
	if err != nil {
		t.Fatal(err)
	}
	for location, want := range map[string]string{
		"/a/b/": "/a/b", "/a%20?b": "/a%20?b", "./a:b": relative, "file:///a%20b": "/a b", "FILE://localhost/a": "/a",
		"": "", "~/a": "", "s3://bucket": "", "s3:/bucket": "", " s3://bucket": "", "gs://SECRET@bucket": "",
		"file://a/b": "", "file:a": "", "file:///a?SECRET": "", "file://SECRET@/a": "",
	} {
		if got, ok := LocalDir(location); got != want || ok != (want != "") {
			t.Errorf("LocalDir(%q) = %q, %v; want %q", location, got, ok, want)
		}
		if _, err := parseDir(location); err != nil && strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%q: %v", location, err)
		}
	}
}

func TestParseS3_Refuses(t *testing.T) {
	for location, want := range map[string]string{
		"s3://":                                   "no bucket",
		"s3:/bucket":                              "no bucket",
		"s3://host:9000/bucket":                   "?endpoint=",
		"s3://id:SECRET@bucket":                   "must not hold credentials",
		"s3://id:SECRET/SECRET@bucket":            "must not hold credentials",
		"s3://id:SECRET":                          "malformed",
		"s3://bucket/a#SECRET":                    "malformed",
		"s3://bucket/a/../b":                      "prefix",
		"s3://bucket?a=%SECRET":                   "malformed",
		"s3://bucket?secret_key=SECRET":           "unknown URL parameter secret_key",
		"s3://bucket?SECRET":                      "unknown URL parameter",
		"s3://bucket?endpoint=":                   "exactly one value",
		"s3://bucket?region=a&region=b":           "exactly one value",
		"s3://bucket?region=a?SECRET":             "region",
		"s3://bucket?credentials=SECRET":          "can only be",
		"s3://bucket?addressing=SECRET":           "path or virtual",
		"s3://bucket?endpoint=ftp://host":         "endpoint",
		"s3://bucket?endpoint=host/SECRET":        "endpoint",
		"s3://bucket?endpoint=id:SECRET%40host":   "endpoint",
		"s3://bucket?endpoint=http://":            "endpoint",
		"s3://bucket?endpoint=http://host?SECRET": "endpoint",
	} {
		_, err := parseS3(location)
		if err == nil || !strings.Contains(err.Error(), want) ||
			strings.Contains(strings.ReplaceAll(err.Error(), "AWS_SECRET_", ""), "SECRET") {
			t.Errorf("%s: %v, want %q", location, err, want)
		}
	}
}

func TestParseS3_Precedence(t *testing.T) {
	check := func(location, want string, lookup minio.BucketLookupType) {
		t.Helper()
		c, err := parseS3(location)
		got := fmt.Sprintf("%s/%s %s %s", c.bucket, c.prefix, &c.endpoint, c.region)
		if err != nil || got != want || c.lookup != lookup {
			t.Errorf("%s: %q, lookup %v, %v; want %q", location, got, c.lookup, err, want)
		}
	}
	check("s3://bucket", "bucket/ https://s3.amazonaws.com us-east-1", minio.BucketLookupAuto)
	t.Setenv("AWS_ENDPOINT_URL", "one.test")
	t.Setenv("AWS_DEFAULT_REGION", "one")
	check("s3://bucket/a/b/?addressing=path", "bucket/a/b/ https://one.test one", minio.BucketLookupPath)
	t.Setenv("AWS_ENDPOINT_URL_S3", "http://two.test:9000/")
	t.Setenv("AWS_REGION", "two")
	check("S3://bucket/?addressing=virtual", "bucket/ http://two.test:9000 two", minio.BucketLookupDNS)
	check("s3://bucket/a?endpoint=http://[::1]:1&region=three", "bucket/a/ http://[::1]:1 three", minio.BucketLookupAuto)
}

func TestParseKeys(t *testing.T) {
	const plain = "[default]\naws_access_key_id = ID\naws_secret_access_key = SECRET/+#=\n"
	asUTF16 := func(order binary.ByteOrder) string {
		data, _ := binary.Append(nil, order, utf16.Encode([]rune("\ufeff"+plain)))
		return string(data)
	}
	for _, text := range []string{
		plain, strings.TrimSpace(plain), "\ufeff" + plain, asUTF16(binary.LittleEndian), asUTF16(binary.BigEndian),
		strings.ReplaceAll(plain, "\n", "\r\n"), strings.ReplaceAll(plain, "aws_access", "AWS_ACCESS"),
		strings.ReplaceAll(plain, "\n", " # note\n\n\t"), strings.ReplaceAll(plain, " =", ":"),
		strings.ReplaceAll(plain, "ID", `"ID"`), strings.ReplaceAll(plain, "[default]", "[Default] # see [wiki]"),
		strings.ReplaceAll(plain, "ID", `"ID";`), strings.ReplaceAll(plain, "ID", "ID\t# note"), plain + "[open\n",
		strings.ReplaceAll(plain, "\n", "\r"), strings.ToUpper(plain), strings.ReplaceAll(plain, " ", "\u00a0\u200b"),
		strings.ReplaceAll(plain, "[", "[ profile "), strings.ReplaceAll(plain, "ID", "“ID”"), "my keys\n" + plain + "\x1a",
		"export AWS_ACCESS_KEY_ID=\"ID\" # note\nexport AWS_SECRET_ACCESS_KEY='SECRET/+#='\n",
		strings.TrimPrefix(plain, "[default]\n"), plain + plain, plain + "s3 =\n  max_queue_size = 10\n",
		plain + "[other]\nold keys of Bob\nnote = `pass show s3`\n",
		"# aws_access_key_id = old\n" + plain + "credential_process = false\n[other]\naws_access_key_id = other\n",
	} {
		k, err := parseKeys(string(plainText([]byte(text))), "default")
		if err != nil || k != (keys{"ID", "SECRET/+#=", ""}) {
			t.Errorf("%q: %v, %v", text, k, err)
		}
	}
	for _, c := range []struct{ text, profile, want string }{
		{plain, "other", "no profile [other]"},
		{plain + "aws_access_key_id = SECRET\n", "default", "line 4"},
		{strings.ReplaceAll(plain, "default", "other"), "default", "AWS_PROFILE"},
		{"Access key ID,Secret access key\nID,SECRET\n", "default", "aws_access_key_id = "},
		{"[default]\ncredential_process = echo SECRET\n", "default", "not supported"},
	} {
		_, err := parseKeys(c.text, c.profile)
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%q: %v, want %q", c.text, err, c.want)
		}
	}
}

func TestParseKeys_TakesASecretAsWritten(t *testing.T) {
	for _, secret := range []string{`a\`, "%(aws_access_key_id)s", "a;b#c", "#a", "a:b=c", "a b", `a"b'c`, "a`b`", "$a"} {
		text := "[default]\naws_secret_access_key = " + secret + "\naws_access_key_id = ID\n"
		if k, err := parseKeys(text, "default"); err != nil || k != (keys{"ID", secret, ""}) {
			t.Errorf("%q: %v, %v", secret, k, err)
		}
	}
}
