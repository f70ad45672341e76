package boltfile

import (
	"go/build"
	"testing"
)

func TestBuild_RefusesOnlyBigEndianMachines(t *testing.T) {
	for arch, want := range map[string]bool{
		"mips": true, "mips64": true, "ppc64": true, "s390x": true,
		"amd64": false, "arm64": false, "mips64le": false, "ppc64le": false, "riscv64": false,
	} {
		target := build.Context{GOOS: "linux", GOARCH: arch, Compiler: "gc"}
		if refused, err := target.MatchFile(".", "bigendian.go"); err != nil || refused != want {
			t.Errorf("%s: refused is %t, want %t; error: %v", arch, refused, want, err)
		}
	}
}
