package process

import (
	"testing"
	"testing/fstest"

	"github.com/rs/zerolog"
	"golang.org/x/sys/unix"
)

func TestMemory_AvoidsHugePagesInAContainerOfItsOwn(t *testing.T) {
	keepSettings(t)
	for _, c := range []struct {
		limit    string
		shared   bool
		disabled int
	}{{mib(256), false, 1}, {mib(256), true, 0}, {"max", false, 0}} {
		if err := unix.Prctl(unix.PR_SET_THP_DISABLE, 0, 0, 0, 0); err != nil {
			t.Skip(err)
		}
		files := serviceFiles()
		files.write("a/memory.max", c.limit)
		files.files["sys/kernel/mm/transparent_hugepage/enabled"] = &fstest.MapFile{Data: []byte("[always] never")}
		if _, err := newMemory(new(zerolog.Nop()), cgroupUnder(files), c.shared); err != nil {
			t.Fatal(err)
		}
		if got, err := unix.PrctlRetInt(unix.PR_GET_THP_DISABLE, 0, 0, 0, 0); got != c.disabled {
			t.Errorf("%+v: %d, %v", c, got, err)
		}
	}
}
