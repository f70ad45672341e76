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
	// ErrDamaged is wrapped by the error for a part of a file that cannot be parsed. Another program may still be writing
	// the file.
	ErrDamaged = errors.New("truncated or damaged")
)

// Decode returns all PEM blocks in data. If there is none, it returns an error that wraps ErrNoPEM.
//
// pem.Decode silently skips damaged blocks, so a half-written bundle would look like a valid, shorter bundle. The
// result damaged is therefore true if data has more BEGIN lines than blocks that could be decoded.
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

// guessContent describes, for an error message, what a file without PEM blocks seems to contain.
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
