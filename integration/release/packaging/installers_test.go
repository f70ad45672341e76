//go:build slow

package packaging

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

// installer starts members as a Kubernetes installer does. The settings were written down from the installer's source,
// with variables for names, addresses and paths; no installer runs here.
type installer struct {
	args, env, config string
	// probe is a URL that must answer 200.
	probe string
	tls   bool
}

// talosArgs are common to all versions: internal/app/machined/pkg/system/services/etcd.go in siderolabs/talos.
const talosArgs = `--advertise-client-urls=$client --auto-tls=false --cert-file=$cert --client-cert-auth=true
	--data-dir=$dir --initial-advertise-peer-urls=$peer --initial-cluster=$cluster --initial-cluster-state=$state
	--key-file=$key --listen-client-urls=$client --listen-peer-urls=$peer --name=$name --peer-auto-tls=false
	--peer-cert-file=$cert --peer-client-cert-auth=true --peer-key-file=$key --peer-trusted-ca-file=$ca
	--trusted-ca-file=$ca `

// kubeadmArgs are common to 1.31 to 1.34: cmd/kubeadm/app/phases/etcd/local.go in kubernetes/kubernetes.
const kubeadmArgs = `--advertise-client-urls=$client --cert-file=$cert --client-cert-auth=true --data-dir=$dir
	--initial-advertise-peer-urls=$peer --initial-cluster=$cluster --initial-cluster-state=$state --key-file=$key
	--listen-client-urls=$client --listen-metrics-urls=http://$metrics --listen-peer-urls=$peer --name=$name
	--peer-cert-file=$cert --peer-client-cert-auth=true --peer-key-file=$key --peer-trusted-ca-file=$ca
	--snapshot-count=10000 --trusted-ca-file=$ca `

// rke2Config has the keys of ETCDConfig in pkg/daemons/executor of k3s-io/k3s, which RKE2 uses.
const rke2Config = `
advertise-client-urls: $client
client-transport-security: {cert-file: $cert, client-cert-auth: true, key-file: $key, trusted-ca-file: $ca}
data-dir: $dir
election-timeout: 5000
experimental-initial-corrupt-check: true
experimental-watch-progress-notify-interval: 5000000000
heartbeat-interval: 500
initial-advertise-peer-urls: $peer
initial-cluster: $cluster
initial-cluster-state: $state
listen-client-http-urls: https://$http
listen-client-urls: $client
listen-metrics-urls: http://$metrics
listen-peer-urls: $peer
log-outputs: [stderr]
logger: zap
name: $name
peer-transport-security: {cert-file: $cert, client-cert-auth: true, key-file: $key, trusted-ca-file: $ca}
snapshot-count: 10000
socket-options: {reuse-address: true, reuse-port: true}
`

var installers = map[string]installer{
	// internal/controller/pods.go in etcd-io/etcd-operator.
	"etcd-operator": {
		args: `--name=$name --listen-peer-urls=$peer --listen-client-urls=$client --initial-advertise-peer-urls=$peer
			--advertise-client-urls=$client`,
		env:   `ETCD_INITIAL_CLUSTER_STATE=$state ETCD_INITIAL_CLUSTER=$cluster ETCD_DATA_DIR=$dir`,
		probe: "$client/health",
	},
	"kubeadm 1.31 to 1.33": {
		args:  kubeadmArgs + "--experimental-initial-corrupt-check=true --experimental-watch-progress-notify-interval=5s",
		probe: "http://$metrics/readyz", tls: true,
	},
	"kubeadm 1.34": {
		args:  kubeadmArgs + "--feature-gates=InitialCorruptCheck=true --watch-progress-notify-interval=5s",
		probe: "http://$metrics/readyz", tls: true,
	},
	"Talos 1.13": {
		args: talosArgs + `--experimental-compact-hash-check-enabled=true --experimental-initial-corrupt-check=true
			--experimental-watch-progress-notify-interval=5s`,
		probe: "$client/health", tls: true,
	},
	"Talos 1.14": {
		args: talosArgs + `--feature-gates=InitialCorruptCheck=true --feature-gates=CompactHashCheck=true
			--listen-client-http-urls=https://$http --tls-min-version=TLS1.3 --watch-progress-notify-interval=5s`,
		probe: "https://$http/health", tls: true,
	},
	// The probe is in pkg/podtemplate/spec.go in rancher/rke2.
	"RKE2": {
		args: "--config-file=$dir/config", config: rke2Config,
		probe: "http://$metrics/health?serializable=true", tls: true,
	},
}

// prepare sets up the next start of the last of the given members, and returns the URL of its probe.
func (i installer) prepare(t *testing.T, members ...*harness.Server) (probe string) {
	t.Helper()
	s := members[len(members)-1]
	values := map[string]string{
		"client": s.URL, "peer": s.PeerURL, "http": harness.FreeAddress(t), "metrics": harness.FreeAddress(t),
		"dir": s.Dir, "cert": s.Certs.Cert, "key": s.Certs.Key, "ca": s.Certs.CA,
		"name": fmt.Sprint("m", len(members)-1), "state": "existing",
	}
	var cluster []string
	for n, m := range members {
		cluster = append(cluster, fmt.Sprintf("m%d=%s", n, m.PeerURL))
	}
	values["cluster"] = strings.Join(cluster, ",")
	if len(members) == 1 {
		values["state"] = "new"
	}
	expand := func(text string) string { return os.Expand(text, func(name string) string { return values[name] }) }
	must(t, os.Mkdir(s.Dir, 0o700))
	if i.config != "" {
		must(t, os.WriteFile(filepath.Join(s.Dir, "config"), []byte(expand(i.config)), 0o600))
	}
	s.SetArgs(strings.Fields(expand(i.args))...)
	s.SetEnv(strings.Fields(expand(i.env))...)
	return expand(i.probe)
}

// startServing replaces Start, which asks the client port for /version: some installers move HTTP to another port.
func startServing(t *testing.T, s *harness.Server) {
	t.Helper()
	must(t, s.Launch())
	phrase := "serving client traffic insecurely"
	if strings.HasPrefix(s.URL, "https:") {
		phrase = "serving client traffic securely"
	}
	if !s.Log().Wait(harness.Context(t, timeout), phrase) {
		t.Fatal("the member did not become ready")
	}
}

func awaitProbe(t *testing.T, s *harness.Server, url string) {
	t.Helper()
	harness.Eventually(t, timeout, url, func() error {
		response, err := s.HTTPClient().Get(url)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("status %d", response.StatusCode)
		}
		return nil
	})
}

// All of these installers start one member, and add each further one as a learner.
func TestInstallers_SettingsBootstrapAndGrowACluster(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	for name, i := range installers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			options := harness.Options{NoFlags: true}
			if i.tls {
				options.CA = testpki.NewCA("ca")
			}
			first, second := harness.New(t, options), harness.New(t, options)
			probe := i.prepare(t, first)
			startServing(t, first)
			awaitProbe(t, first, probe)
			client, ctx := first.Client(t), harness.Context(t, timeout)
			_, err := client.Put(ctx, "greeting", "hello")
			must(t, err)

			added, err := client.MemberAddAsLearner(ctx, []string{second.PeerURL})
			must(t, err)
			probe = i.prepare(t, first, second)
			startServing(t, second)
			clustertest.Retry(t, "promote", func(ctx context.Context) error {
				_, err := client.MemberPromote(ctx, added.Member.ID)
				if errors.Is(err, rpctypes.ErrMemberNotLearner) { // an earlier attempt lost only its answer
					return nil
				}
				return err
			})
			awaitProbe(t, second, probe)
			clustertest.Retry(t, "read from the new voter", func(ctx context.Context) error {
				r, err := second.Client(t).Get(ctx, "greeting")
				if err == nil {
					contains(t, fmt.Sprint(r.Kvs), "hello")
				}
				return err
			})
		})
	}
}
