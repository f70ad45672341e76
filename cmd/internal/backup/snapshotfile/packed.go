package snapshotfile

import (
	"bytes"
	"fmt"
	"io"
)

// packings are the compression and archive formats in which people commonly keep backups. A bbolt database has zeros at
// the offsets of these magic numbers, so it never matches by accident.
var packings = []struct {
	offset                int
	magic, format, unpack string
}{
	{0, "\x1f\x8b", "gzip", "gunzip"},
	{0, "\x28\xb5\x2f\xfd", "zstd", "unzstd"},
	{0, "\xfd7zXZ\x00", "xz", "unxz"},
	{0, "BZh", "bzip2", "bunzip2"},
	{0, "\x04\x22\x4d\x18", "lz4", "unlz4"},
	{0, "PK\x03\x04", "zip", "unzip"},
	{257, "ustar", "tar", "tar -xf"},
}

// checkUnpacked returns an error if f is compressed, or is a zip or tar archive.
func checkUnpacked(f io.ReaderAt) error {
	head := make([]byte, sectorBytes)
	_, _ = f.ReadAt(head, 0) // a short or unreadable file fails the checks that follow
	for _, p := range packings {
		if bytes.HasPrefix(head[p.offset:], []byte(p.magic)) {
			return fmt.Errorf("the file is in %s format: unpack it first, with `%s`", p.format, p.unpack)
		}
	}
	return nil
}
