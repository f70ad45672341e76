//go:build slow

package quickstart

import (
	"errors"
	"fmt"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"troupe/integration/harness"
)

// startMember returns a shell in which one member runs, and a client of it.
func startMember(t *testing.T) (*shell, *clientv3.Client) {
	harness.TroupeOnly(t, "the manual")
	base := harness.FreePorts(t, 2)
	sh, url := startServerShell(t, base), fmt.Sprint("http://127.0.0.1:", base)
	sh.enter(t, fmt.Sprintf(`troupe --listen-client-urls %[1]s --advertise-client-urls %[1]s \
  --listen-peer-urls http://127.0.0.1:%[2]d --bcrypt-cost 4 2>m1.log &
troupectl get ready`, url, base+1))
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{url}, Logger: zap.NewNop()})
	must(t, err)
	t.Cleanup(func() { client.Close() })
	return sh, client
}

func TestImportOfGet(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	sh, _ := startMember(t)
	sh.enter(t, `troupectl put /a 1; troupectl put /b ''; troupectl put "$(printf '/c\033[2J\nkeep')" 3
troupectl get / --prefix -w json >all
troupectl del /b --from-key; troupectl put /a changed`)
	const created = `create     /b\ncreate     /c\\x1b\[2J\\nkeep\n`
	sh.enter(t, "troupectl backup import all --dry-run 2>/dev/null", `^keep       /a\n`+created+`Dry run: .* 2; .* 1\n$`)
	sh.enter(t, "troupectl backup import all --dry-run --overwrite -w json",
		`^{"kept":0,"written":3,"dry_run":true,"keys":\[{"key":"L2E=","action":"overwrite"},`)
	sh.enter(t, "! { cat all; echo '{'; } | troupectl backup import --overwrite", "nothing was imported: record 2")
	sh.enter(t, "! troupectl get / --prefix --keys-only -w json | troupectl backup import --overwrite", "--keys-only")
	sh.enter(t, "troupectl get / --prefix -w json", `"revision":6\b`)

	sh.enter(t, "troupectl backup import all >counts; cat counts",
		`^keep       /a\n`+created+`Keys written: 2\nKeys that exist and were left alone: 1 .*\n$`)
	sh.enter(t, "troupectl backup import all --overwrite 2>names; head -n 1 names; troupectl get /a /c",
		`^Keys written: 3\noverwrite  /a\n/a\n1\n/b\n\n$`)
	sh.enter(t, "troupectl get /b -w json | troupectl backup import --allow-empty-values", `^keep +/b\n`)
	sh.enter(t, "troupectl get / --prefix --limit 1 -w json | troupectl backup import", `^Warning: .*--limit`)

	// The second key is too large, and the first is named all the same.
	sh.enter(t, `printf '{"key":"L3g=","value":""}{"key":"L3k=","value":"%02400000d"}' 0 >large
! troupectl backup import large`,
		`^create +/x\n.*not written:\nunwritten +/y\nError: the import stopped \(keys written: 1\): key "/y"`)
}

func TestImportOfGet_Leases(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	sh, client := startMember(t)
	ctx := harness.Context(t, waitTimeout)
	lease, err := client.Grant(ctx, 3600)
	must(t, err)
	sh.enter(t, fmt.Sprintf(`troupectl put /a 1; troupectl put /leased 2 --lease %x
troupectl get / --prefix -w json >all; troupectl del / --prefix
troupectl backup import all; troupectl get /leased -w json`, lease.ID), fmt.Sprint(`"lease":`, lease.ID))

	_, err = client.Revoke(ctx, lease.ID)
	must(t, err)
	sh.enter(t, "troupectl del /a; ! troupectl backup import all; troupectl get / --prefix --count-only",
		`nothing was imported: the key "/leased" had lease .*\n.*--lease-ttl\n0\n$`)
	sh.enter(t, "! troupectl backup import all --lease-ttl 0", "at least 1s")
	sh.enter(t, "troupectl backup import all --lease-ttl 2h --dry-run", "write: 2;")
	if all, err := client.Leases(ctx); err != nil || len(all.Leases) != 0 {
		t.Errorf("after a dry run: %v, %v", all, err)
	}
	sh.enter(t, "troupectl backup import all --lease-ttl 2h; troupectl backup import all", `written: 2\n`, `alone: 2 `)
	got, err := client.Get(ctx, "/leased")
	must(t, err)
	if left, err := client.TimeToLive(ctx, clientv3.LeaseID(got.Kvs[0].Lease)); err != nil || left.GrantedTTL != 7200 {
		t.Errorf("the new lease: %v, %v", left, err)
	}
}

func TestImport_OverwritesWithoutReadPermission(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	sh, client := startMember(t)
	ctx := harness.Context(t, waitTimeout)
	for _, name := range []string{"root", "writer"} {
		_, errUser := client.UserAdd(ctx, name, "password")
		_, errRole := client.RoleAdd(ctx, name)
		_, errGrant := client.UserGrantRole(ctx, name, name)
		must(t, errors.Join(errUser, errRole, errGrant))
	}
	_, errGrant := client.RoleGrantPermission(ctx, "writer", "/a", "", clientv3.PermissionType(clientv3.PermWrite))
	_, errEnable := client.AuthEnable(ctx)
	must(t, errors.Join(errGrant, errEnable))
	sh.enter(t, `echo '{"key":"L2E=","value":"MQ=="}' | troupectl --user writer:password backup import --overwrite
troupectl --user root:password get /a`, `^write +/a\nKeys written: 1\n/a\n1\n$`)
	sh.enter(t, `! echo '{"key":"L2I=","value":""}' | troupectl --user writer:password backup import --overwrite`,
		`\nunwritten +/b\nError: .*keys written: 0.*permission denied`)
}
