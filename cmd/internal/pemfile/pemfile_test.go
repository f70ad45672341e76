package pemfile

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func block(label, der string) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: label, Bytes: []byte(der)}))
}

// newPair returns a self-signed certificate in DER and its key in PEM.
func newPair(t *testing.T) (der, key string) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	must(t, err)
	certificate, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	must(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(private)
	must(t, err)
	return string(certificate), block("PRIVATE KEY", string(keyDER))
}

func throughFile(t *testing.T, content string) []byte {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(path, []byte(content), 0o600))
	data, err := Read(path)
	must(t, err)
	return data
}

// check wants a number of certificates, 0 meaning an error, and a part of the error or of Skipped.
func check(t *testing.T, name string, c Certificates, err error, count int, problem string) {
	t.Helper()
	got := errors.Join(err, c.Skipped)
	if (err != nil) != (count == 0) || err == nil && len(c.List) != count || (got == nil) != (problem == "") ||
		!strings.Contains(fmt.Sprint(got), problem) {
		t.Errorf("%s: %d certificates and %v, want %d and %q", name, len(c.List), got, count, problem)
	}
}

func TestRead_LeavesDERAsItIs(t *testing.T) {
	const der = "\x30\x05\x02\x03" + byteOrderMark
	if got := throughFile(t, der); string(got) != der {
		t.Errorf("read %q, want %q", got, der)
	}
}

func TestParseBundle(t *testing.T) {
	der, key := newPair(t)
	// The settings are those of `openssl x509 -addreject clientAuth`.
	restricted := block("TRUSTED CERTIFICATE", der+"\x30\x0c\xa0\x0a\x06\x08\x2b\x06\x01\x05\x05\x07\x03\x02")
	ca := block(typeCertificate, der)
	for name, c := range map[string]struct {
		content string
		count   int
		problem string
	}{
		"byte-order marks":    {byteOrderMark + ca + byteOrderMark + ca, 2, ""},
		"CRLF":                {strings.TrimSpace(strings.ReplaceAll(ca, "\n", "\r\n")), 1, ""},
		"text":                {"subject=CN=ca\n" + ca + "\n# next\n---\n" + ca, 2, ""},
		"trustout":            {block("TRUSTED CERTIFICATE", der), 1, ""},
		"other label":         {block("CA", der), 1, ""},
		"with a key":          {key + ca, 1, ""},
		"trust settings":      {ca + restricted, 1, "block 2 has OpenSSL trust settings"},
		"only trust settings": {restricted, 0, "trust settings"},
		"unparsable block":    {block(typeCertificate, "x") + ca, 1, "block 1 is truncated or damaged"},
		"truncated block":     {ca + ca[:100], 1, "truncated"},
		"only a key":          {key, 0, `"PRIVATE KEY"`},
		"empty":               {"\n", 0, "empty"},
		"DER":                 {der, 0, "DER"},
		"UTF-16":              {"\xff\xfe-\x00-\x00", 0, "UTF-16"},
		"base64":              {base64.StdEncoding.EncodeToString([]byte(ca)), 0, "base64 -d"},
		"CR alone":            {strings.ReplaceAll(ca, "\n", "\r"), 0, "carriage return"},
		"one line":            {strings.ReplaceAll(ca, "\n", " "), 0, "lines of their own"},
	} {
		bundle, err := ParseBundle(throughFile(t, c.content))
		check(t, name, bundle, err, c.count, c.problem)
	}
}

func TestParsePair(t *testing.T) {
	der, key := newPair(t)
	_, otherKey := newPair(t)
	leaf, junk := block(typeCertificate, der), block(typeCertificate, "x")
	for name, c := range map[string]struct {
		chain, key string
		count      int
		problem    string
	}{
		"byte-order marks":        {byteOrderMark + leaf, byteOrderMark + key, 1, ""},
		"one file":                {key + leaf + leaf, key + leaf + leaf, 2, ""},
		"truncated chain":         {leaf + leaf[:100], key, 1, "truncated"},
		"unparsable intermediate": {leaf + junk, key, 1, "block 2"},
		"unparsable leaf":         {junk + leaf, key, 0, "certificate: block 1"},
		"swapped":                 {key, leaf, 0, `"PRIVATE KEY"`},
		"empty key":               {leaf, "", 0, "private key: found no PEM block"},
		"encrypted key":           {leaf, block("ENCRYPTED PRIVATE KEY", "x"), 0, "passphrase"},
		"other key":               {leaf, otherKey, 0, "does not match"},
	} {
		_, chain, err := ParsePair(throughFile(t, c.chain), throughFile(t, c.key))
		check(t, name, chain, err, c.count, c.problem)
	}
}

func TestEveryTruncationWithinACertificateIsDetected(t *testing.T) {
	der, key := newPair(t)
	one := block(typeCertificate, der)
	for n := 1; n < len(one)-1; n++ {
		data := []byte(one + one[:n])
		bundle, bundleErr := ParseBundle(data)
		_, chain, chainErr := ParsePair(data, []byte(key))
		must(t, errors.Join(bundleErr, chainErr))
		if !errors.Is(bundle.Skipped, ErrDamaged) || !errors.Is(chain.Skipped, ErrDamaged) {
			t.Fatalf("%d of %d bytes: bundle %v, chain %v", n, len(one), bundle.Skipped, chain.Skipped)
		}
	}
}
