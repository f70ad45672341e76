package continuous

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"filippo.io/age"
	xunicode "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ParseRecipients parses a comma-separated list of age public keys. Its errors do not quote the list, which may contain
// a secret key by mistake.
func ParseRecipients(list string) ([]age.Recipient, error) {
	if strings.TrimSpace(list) == "" {
		return nil, nil
	}
	if strings.Contains(strings.ToUpper(list), "AGE-SECRET-KEY-") {
		return nil, errors.New("this is a secret key: give its public key, which begins with age1")
	}
	recipients, err := age.ParseRecipients(strings.NewReader(strings.Join(strings.Fields(
		strings.ReplaceAll(list, ",", " ")), "\n")))
	if err != nil {
		return nil, errors.New("this is not a list of age public keys, which begin with age1 and are separated by commas")
	}
	// age rejects some combinations of keys, such as post-quantum keys together with ordinary keys.
	if _, err := age.Encrypt(io.Discard, recipients...); err != nil {
		return nil, err
	}
	return recipients, nil
}

// keyIDsMax limits the number of key IDs in a header, to keep the header small.
const keyIDsMax = 64

// KeyIDs returns the sorted IDs by which headers name public keys. An ID is the first eight hex digits of the SHA-256
// of the key's text.
func KeyIDs(recipients []age.Recipient) (ids []string) {
	for _, r := range recipients {
		ids = append(ids, checksum(fmt.Append(nil, r))[:8])
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	return ids[:min(len(ids), keyIDsMax)]
}

// NewKey generates an age key pair. It returns the public key, and the text of a file that holds the secret key.
func NewKey() (public, file string, err error) {
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		return "", "", err
	}
	public = identity.Recipient().String()
	return public, fmt.Sprintf("# public key: %s\n%s\n", public, identity), nil
}

// ReadIdentities reads a file of age secret keys.
func ReadIdentities(path string) ([]age.Identity, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	decoded := transform.NewReader(bytes.NewReader(text), xunicode.BOMOverride(transform.Nop))
	identities, err := age.ParseIdentities(decoded)
	if err != nil {
		return nil, fmt.Errorf("%s is not a file of age secret keys, which begin with AGE-SECRET-KEY-", path)
	}
	return identities, nil
}
