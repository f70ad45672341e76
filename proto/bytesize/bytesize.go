// Package bytesize formats byte sizes for people to read, so that troupectl and the debug pages show them alike.
package bytesize

import (
	"fmt"

	"github.com/dustin/go-humanize"
)

// Format writes a number of bytes in binary units, as in 512 B, 1.5 KiB, 20.4 MiB or 154 GiB.
func Format(bytes int64) string {
	if bytes < humanize.KiByte {
		return fmt.Sprintf("%d B", bytes)
	}
	if text := humanize.IBytesN(uint64(bytes), 3); text[1] != '.' {
		return text
	}
	return humanize.IBytes(uint64(bytes)) // one decimal is enough
}
