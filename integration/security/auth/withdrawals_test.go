//go:build slow

package auth

import (
	"bufio"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

// The withdrawals that are no call of the Auth service.
const enableAuth, revokeCertificate = "auth enable", "CRL"

// withdrawals take access from app, who may use the prefix /a/, and from admin, who has the role root. Each must end
// app's watch, keepalive, lock wait and JSON stream, and admin's snapshot unless it spares admin.
var withdrawals = []struct {
	name, app, admin string
	sparesAdmin      bool
}{
	{name: enableAuth},
	{name: revokeCertificate},
	{"RoleRevokePermission", `{"role":"app","key":'/a/',"range_end":'/a0'}`, "", true},
	{"RoleGrantPermission", `{"name":"app","perm":` + prefix("WRITE", "/a") + `}`, "", true},
	{"RoleDelete", `{"role":"app"}`, "", true},
	{"UserRevokeRole", `{"name":"app","role":"app"}`, `{"name":"admin","role":"root"}`, false},
	{"UserDelete", `{"name":"app"}`, `{"name":"admin"}`, false},
	{"UserChangePassword", `{"name":"app","password":"new"}`, `{"name":"admin","password":"new"}`, false},
}

func TestWithdrawals_EndOpenCalls(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd checks a call only when it begins")
	for _, w := range withdrawals {
		t.Run(w.name, func(t *testing.T) {
			t.Parallel() // each waits for the end of a suspension
			var options harness.Options
			var list revocationList
			if w.name == revokeCertificate {
				list = newRevocationList(t)
				options = harness.Options{CA: list.ca, Args: []string{"--client-crl-file=" + list.path}}
			}
			f := prepare(t, options)
			app, admin := f.anonymous, f.anonymous
			if w.name != enableAuth {
				f.enable(t)
				app, admin = f.newUser(t, "app", prefix("READWRITE", "/a")), f.newUser(t, "admin")
				f.root.do(t, "Auth/UserGrantRole", `{"user":"admin","role":"root"}`)
			}
			var leaked *testpki.Leaf
			if w.name == revokeCertificate {
				leaked = list.ca.Issue(testpki.Spec{CN: "leaked", Usage: x509.ExtKeyUsageClientAuth})
				f.TLS = leaked.ClientConfig(list.ca) // for new connections; root keeps its own
			}
			calls := f.openCalls(t, app, admin)

			switch w.name {
			case enableAuth:
				f.enable(t)
			case revokeCertificate:
				list.revoke(t, leaked.Cert)
				f.awaitClosed(t, list, 2)
			default:
				f.root.do(t, "Auth/"+w.name, w.app)
			}
			if w.admin != "" {
				f.root.do(t, "Auth/"+w.name, w.admin)
			}
			f.root.do(t, "KV/Put", `{"key":'/a/lock/holder',"value":'secret'}`)
			f.root.do(t, "KV/DeleteRange", `{"key":'/a/lock/holder'}`)

			want := map[string]bool{"snapshot": w.sparesAdmin, "keepalive": w.name == "RoleGrantPermission"} // a write
			for name, goesOn := range calls {
				if got := goesOn(); got != want[name] {
					t.Errorf("the %s goes on: %t", name, got)
				}
			}
			f.awaitKeys(t, "/a/lock", 0)
		})
	}
}

// Configuration management sets each password again on every run.
func TestWithdrawals_TheSamePasswordEndsNoWatchOrDownload(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd checks a call only when it begins")
	f := prepare(t, harness.Options{})
	f.enable(t)
	app, admin := f.newUser(t, "app", prefix("READWRITE", "/a")), f.newUser(t, "admin")
	f.root.do(t, "Auth/UserGrantRole", `{"user":"admin","role":"root"}`)
	calls := f.openCalls(t, app, admin)
	for _, name := range []string{"app", "admin"} {
		f.root.do(t, "Auth/UserChangePassword", credentials(name))
	}
	f.root.do(t, "KV/Put", `{"key":'/a/lock/holder',"value":'later'}`)
	for _, name := range []string{"watch", "JSON stream", "snapshot"} { // the others need the token, as on etcd
		if !calls[name]() {
			t.Errorf("the %s has ended", name)
		}
	}
}

// openCalls starts one call of each kind, on one gRPC and one HTTP connection. Each function reports whether its call
// is still served.
func (f *fixture) openCalls(t *testing.T, app, admin caller) map[string]func() bool {
	// A fixed window keeps the member from sending the whole snapshot before the client reads.
	conn, err := grpc.NewClient("passthrough:///"+f.Endpoint(), grpc.WithTransportCredentials(f.Credentials()),
		grpc.WithStaticStreamWindowSize(64<<10))
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	app.conn, admin.conn = conn, conn
	for range 4 {
		f.root.do(t, "KV/Put", `{"key":'/large',"value":"`+strings.Repeat("v", 1<<20)+`"}`)
	}
	f.root.do(t, "Lease/LeaseGrant", `{"ID":1,"TTL":3600}`)
	f.root.do(t, "KV/Put", `{"key":'/a/leased',"lease":1}`)
	f.root.do(t, "KV/Put", `{"key":'/a/lock/holder'}`)

	watch, lock := app.watch(t, "/a/lock/holder"), app.open(t, "Lock/Lock", `{"name":'/a/lock',"lease":1}`)
	keepalive := app.open(t, "Lease/LeaseKeepAlive", `{"ID":1}`)
	keepalive.expect(t, ok)
	snapshot := admin.open(t, "Maintenance/Snapshot", `{}`)
	snapshot.expect(t, ok)
	response := app.request(t, http.MethodPost, "/v3/watch", createWatch(1, "/a/lock/holder"))
	t.Cleanup(func() { response.Body.Close() })
	lines := bufio.NewReader(response.Body)
	if created, err := lines.ReadString('\n'); !strings.Contains(created, `"created":true`) {
		t.Fatalf("the JSON watch begins with %q, %v", created, err)
	}
	f.awaitKeys(t, "/a/lock", 2)

	next := func(s stream) string {
		_, outcome := s.receive(t)
		if strings.HasPrefix(outcome, "DeadlineExceeded") {
			t.Errorf("%s neither goes on nor ends", s.method.fullName)
		}
		return outcome
	}
	return map[string]func() bool{
		"watch":     func() bool { return next(watch) == ok },
		"lock wait": func() bool { return next(lock) == ok },
		"keepalive": func() bool {
			keepalive.send(t, `{"ID":1}`)
			return next(keepalive) == ok
		},
		"snapshot": func() bool {
			for {
				if outcome := next(snapshot); outcome != ok {
					return outcome == endOfStream
				}
			}
		},
		"JSON stream": func() bool {
			line, err := lines.ReadString('\n')
			return !strings.Contains(line, `"canceled":true`) && !errors.Is(err, io.ErrUnexpectedEOF)
		},
	}
}

type revocationList struct {
	ca   *testpki.CA
	path string
}

func newRevocationList(t *testing.T) revocationList {
	l := revocationList{testpki.NewCA("ca"), filepath.Join(t.TempDir(), "crl")}
	l.revoke(t)
	return l
}

func (l revocationList) revoke(t *testing.T, certificates ...*x509.Certificate) {
	must(t, testpki.Replace(l.path, l.ca.CRL(certificates...)))
}

// awaitClosed waits until the member has closed that many connections of revoked clients.
func (f *fixture) awaitClosed(t *testing.T, list revocationList, connections int) {
	f.TLS = list.ca.Issue(testpki.Spec{CN: "monitor", Usage: x509.ExtKeyUsageClientAuth}).ClientConfig(list.ca)
	want := fmt.Sprintf(`troupe_tls_rejected_connections_total{port="client",rule="crl"} %d`, connections)
	harness.Eventually(t, waitTimeout, "the connections are closed", func() error {
		if _, page := f.anonymous.get(t, "/metrics"); !strings.Contains(page, want) {
			return errors.New("the metrics lack " + want)
		}
		return nil
	})
}

// No permission applies to a peer. It loses its access with its certificate, or with its membership.
func TestWithdrawals_EndPeerStreams(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd checks a revocation list only in handshakes")
	for _, name := range []string{revokeCertificate, "MemberRemove"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			list := newRevocationList(t)
			c := clustertest.New(t, clustertest.Options{CA: list.ca})
			outcast, leaked := c.Members[0], list.ca.Issue(testpki.Local("leaked"))
			must(t, outcast.Certs.SetLeaf(leaked))
			others := c.Others(outcast)
			for _, m := range others { // a thief would not load the list
				m.SetArgs("--peer-crl-file=" + list.path)
			}
			c.Start(t)
			if name == revokeCertificate {
				list.revoke(t, leaked.Cert)
			} else {
				outcast.ExpectWithdrawal(t)
				clustertest.Retry(t, "the removal", func(ctx context.Context) error {
					_, err := others[0].API.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: outcast.ID})
					return err
				})
			}
			// A member that still had a stream from the leader would know it.
			clustertest.Retry(t, "the outcast loses the leader", func(ctx context.Context) error {
				status, err := outcast.API.Status(ctx, &pb.StatusRequest{})
				if !outcast.Running() || err == nil && status.Leader == 0 {
					return nil
				}
				return errors.Join(errors.New("it has a leader"), err)
			})
			clustertest.Retry(t, "the others write", func(ctx context.Context) error {
				_, err := others[0].API.Put(ctx, &pb.PutRequest{Key: []byte("secret")})
				return err
			})
			read := &pb.RangeRequest{Key: []byte("secret"), Serializable: true}
			if got, _ := outcast.API.Range(harness.Context(t, waitTimeout), read); got.GetCount() > 0 {
				t.Error("the outcast has a later write")
			}
		})
	}
}
