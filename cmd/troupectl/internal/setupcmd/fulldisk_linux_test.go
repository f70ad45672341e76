package setupcmd

import (
	"strings"
	"syscall"
	"testing"
)

// The limit holds for the whole process, so the file is larger than any other that it writes.
func TestCertList_LosesNoVariableOnAFullDisk(t *testing.T) {
	t.Chdir(t.TempDir())
	succeed(t, "init a=a --dir d")
	text := strings.Repeat("#", 8<<20) + "\nexport A=1\n"
	write(t, "d/admin.env", text)
	var usual syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &usual); err != nil {
		t.Fatal(err)
	}
	limit := func(l syscall.Rlimit) {
		if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &l); err != nil {
			t.Fatal(err)
		}
	}
	defer limit(usual)
	limit(syscall.Rlimit{Cur: uint64(len(text) + 10), Max: usual.Max})
	succeed(t, "cert list --dir d")
	if !strings.HasPrefix(read(t, "d/admin.env"), text) {
		t.Error("the text has changed")
	}
}
