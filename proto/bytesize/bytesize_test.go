package bytesize_test

import (
	"math"
	"testing"

	"troupe/proto/bytesize"
)

func TestFormat(t *testing.T) {
	for bytes, want := range map[int64]string{
		-5: "-5 B", 0: "0 B", 12: "12 B", 1023: "1023 B", 1 << 10: "1.0 KiB", 1536: "1.5 KiB", 20 << 10: "20.0 KiB",
		1<<20 - 1: "1024 KiB", 1 << 20: "1.0 MiB", 21_400_000: "20.4 MiB", 1 << 30: "1.0 GiB", 154 << 30: "154 GiB",
		1 << 40: "1.0 TiB", math.MaxInt64: "8.0 EiB",
	} {
		if got := bytesize.Format(bytes); got != want {
			t.Errorf("%d bytes: got %s, want %s", bytes, got, want)
		}
	}
}
