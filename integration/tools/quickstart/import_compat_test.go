//go:build compat

package quickstart

import (
	"fmt"
	"testing"

	"troupe/integration/harness"
)

func TestImportOfEtcdctlGet(t *testing.T) {
	t.Parallel()
	sh, _ := startMember(t)
	sh.enter(t, fmt.Sprintf(`etcdctl() { %q "$@"; }; troupectl put /a 1; troupectl put /b ''`, harness.Peer(t, "etcdctl")))
	for _, flags := range []string{"", "--hex"} {
		sh.enter(t, "etcdctl get / --prefix -w json "+flags+` >all; troupectl del / --prefix
troupectl backup import all; troupectl get / --prefix`, `Keys written: 2\n/a\n1\n/b\n\n$`)
	}
	sh.enter(t, "! etcdctl get / --prefix --keys-only -w json | troupectl backup import --overwrite", "--keys-only")
}
