//go:build long

package packaging

import (
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	"troupe/cmd/node"
)

func TestInstall_SBOMsDescribeTheShippedPrograms(t *testing.T) {
	dir, platform := t.TempDir(), "troupe-"+node.Version+"-linux-"+runtime.GOARCH
	run(t, "tar", "-xzf", artifact(t, platform+".tar.gz"), "-C", dir)
	run(t, "dpkg-deb", "--extract", artifact(t, "troupe_VERSION_ARCH.deb"), dir)
	run(t, "tar", "-xf", artifact(t, "troupe-VERSION-image-ARCH.tar"), "-C", dir)
	run(t, "tar", "-xf", dir+"/layer.tar", "-C", dir)
	for _, path := range []string{
		platform + "/troupe", platform + "/troupectl", "usr/bin/troupe", "usr/bin/troupectl",
		"usr/local/bin/troupe", "usr/local/bin/troupectl", "usr/local/bin/etcdctl", "usr/local/bin/etcdutl",
	} {
		name := platform + "." + filepath.Base(path) + ".cdx.json"
		contains(t, read(t, artifact(t, "SHA256SUMS")), name)
		checkSBOM(t, read(t, artifact(t, name)), filepath.Join(dir, path))
	}
}

func checkSBOM(t *testing.T, text, program string) {
	t.Helper()
	type component struct{ Name, Version string }
	var sbom struct{ Components []component }
	must(t, json.Unmarshal([]byte(text), &sbom))
	info, err := buildinfo.ReadFile(program)
	must(t, err)
	want := []component{{"std", info.GoVersion}}
	for _, module := range info.Deps {
		want = append(want, component{module.Path, module.Version})
	}
	for _, c := range want {
		if !slices.Contains(sbom.Components, c) {
			t.Errorf("the SBOM of %s lacks %v", program, c)
		}
	}
	if len(sbom.Components) != len(want) {
		t.Errorf("the SBOM of %s has %d components, the program %d", program, len(sbom.Components), len(want))
	}
	contains(t, text, fmt.Sprintf("%x", sha256.Sum256([]byte(read(t, program)))))
}
