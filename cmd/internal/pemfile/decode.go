package pemfile

import (
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
)

const begin = "-----BEGIN"

var (
	// ErrNoPEM is the error of a file without a single PEM block.
	ErrNoPEM = errors.New("found no PEM block")
	// ErrDamaged marks a part that cannot be parsed. The file may still be being written.
	ErrDamaged = errors.New("truncated or damaged")
)

// Decode returns all blocks, or an error that wraps ErrNoPEM. pem.Decode skips damaged blocks, which makes a
// half-written bundle look like a shorter one, so damaged reports whether more blocks begin than decode.
func Decode(data []byte) (blocks []*pem.Block, damaged bool, _ error) {
	begun := 0
	for line := range bytes.Lines(data) {
		if bytes.HasPrefix(line, []byte(begin)) || bytes.HasPrefix([]byte(begin), line) {
			begun++
		}
	}
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		blocks = append(blocks, block)
	}
	if len(blocks) == 0 {
		return nil, false, fmt.Errorf("%w: %s", ErrNoPEM, guessContent(data))
	}
	return blocks, begun > len(blocks), nil
}

// guessContent says what a file without PEM blocks seems to hold.
func guessContent(data []byte) string {
	starts := func(prefix string) bool { return bytes.HasPrefix(data, []byte(prefix)) }
	switch {
	case len(bytes.TrimSpace(data)) == 0:
		return "the file is empty"
	case starts("\xff\xfe"), starts("\xfe\xff"):
		return "the file is in UTF-16; save it as UTF-8"
	case starts("\x30\x81"), starts("\x30\x82"):
		return "the file is in DER or PKCS #12; convert it with `openssl x509`, `openssl pkey` or `openssl pkcs12`"
	case starts("LS0tLS1CRUdJT"):
		return "the file is encoded in base64; decode it with `base64 -d`"
	case bytes.Contains(data, []byte("-----\r")) && !bytes.Contains(data, []byte("-----\r\n")):
		return "its lines end with a carriage return alone; save it with line feeds"
	case bytes.Contains(data, []byte(begin)):
		return "the block is truncated or damaged; its BEGIN and END lines must be unindented lines of their own"
	}
	return "no line starts with " + begin
}
