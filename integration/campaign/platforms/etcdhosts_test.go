//go:build kubernetes

package platforms

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"regexp"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// issue defines a shell function that signs a certificate with the operator's own CA: issue NAME ADDRESS.
const issue = `key='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 300'
[ -e ca.key ] || $key -subj /CN=own-ca -keyout ca.key -out ca.crt 2>/dev/null
issue() {
  $key -CA ca.crt -CAkey ca.key -subj /CN=$1 -addext basicConstraints=CA:FALSE -keyout $1.key -out $1.crt \
    -addext extendedKeyUsage=serverAuth,clientAuth -addext subjectAltName=IP:$2,IP:127.0.0.1 2>/dev/null
}
`

const etcdUnit = `[Service]
Type=notify
User=%s
EnvironmentFile=-/etc/etcd.env
ExecStart=%s
Restart=always
RestartSec=1
[Install]
WantedBy=multi-user.target
`

// appUnit depends on etcd as Patroni's unit often does.
const appUnit = `[Unit]
Requires=etcd.service
After=etcd.service
[Service]
ExecStart=/bin/sleep infinity
[Install]
WantedBy=multi-user.target
`

const (
	appPID  = "systemctl show --value --property MainPID app"
	running = "for unit in etcd troupe; do ! systemctl is-active --quiet $unit || echo $unit; done"
)

// etcdFleet is a fleet whose first three hosts run etcd, each installed in another way.
type etcdFleet struct {
	*fleet
	members []*machine
	scheme  string
	// login has the flags of troupectl with which the administrator connects.
	login string
}

// access is how an etcd cluster admits its clients.
type access string

const (
	plainHTTP    access = "http"
	certificates access = "certificates" // TLS, with the users in the certificates
	passwords    access = "passwords"    // TLS, with a login
	withoutUsers access = "no-users"     // TLS, with authentication off
)

func (f *fleet) startEtcd(release string, how access) *etcdFleet {
	e := &etcdFleet{fleet: f, members: f.hosts[:3], scheme: "https"}
	const files = " --cacert ca.crt --cert root.crt --key root.key"
	if how == plainHTTP {
		e.scheme = "http"
	} else {
		f.shell(issue + "issue root 127.0.0.1; issue app 127.0.0.1")
	}
	for i, m := range e.members {
		e.installEtcd(m, release, i)
	}
	onAll(f.t, e.members, "systemctl daemon-reload; systemctl enable --now --no-block etcd app")
	onAll(f.t, e.members, "systemctl start etcd app")
	ctl := "troupectl --endpoints " + e.endpoints()
	if how != plainHTTP {
		ctl += files
	}
	f.admin.await(f.t, ctl+" put greeting old")
	f.shell(ctl + " put greeting hello")
	if how == certificates || how == passwords {
		f.shell(`t() { ` + ctl + ` "$@"; }; t user add 'root:se cret$'; t role add root; t user grant-role root root
t user add app:secret; t role add app; t role grant-permission app readwrite --prefix load/; t user grant-role app app
t auth enable`)
		e.login = map[access]string{certificates: files, passwords: ` --user 'root:se cret$'`}[how]
	}
	return e
}

func (e *etcdFleet) endpoints() string {
	var urls []string
	for _, m := range e.members {
		urls = append(urls, e.scheme+"://"+m.ip+":2379")
	}
	return strings.Join(urls, ",")
}

// installEtcd runs etcd in one of three layouts: as root with variables, as the user etcd with flags and a volume of
// its own, or with a YAML file that has Windows line endings.
func (e *etcdFleet) installEtcd(m *machine, release string, layout int) {
	t := e.t
	url := e.scheme + "://" + m.ip
	flags := []string{"name=" + m.name, "data-dir=/var/lib/etcd", "listen-client-urls=" + e.scheme + "://0.0.0.0:2379",
		"advertise-client-urls=" + url + ":2379", "listen-peer-urls=" + url + ":2380",
		"initial-advertise-peer-urls=" + url + ":2380", "quota-backend-bytes=3000000000", "initial-cluster-state=new",
		"initial-cluster=" + strings.ReplaceAll(initialCluster(e.members), "http", e.scheme)}
	yaml := strings.Join(flags, "\n") + "\n"
	m.shell(t, "useradd --system etcd; mkdir -p /etc/etcd /var/lib/etcd")
	m.shell(t, "cp /shared/bin/etcd-"+release+" /usr/local/bin/etcd")
	if e.scheme == "https" {
		e.shell(issue + "issue " + m.name + " " + m.ip)
		for to, from := range map[string]string{"ca.crt": "ca.crt", "own.crt": m.name + ".crt", "own.key": m.name + ".key"} {
			m.write(t, "/etc/etcd/"+to, e.admin.read(t, "/root/"+from))
		}
		section := []string{"cert-file=/etc/etcd/own.crt", "key-file=/etc/etcd/own.key", "trusted-ca-file=/etc/etcd/ca.crt",
			"client-cert-auth=true"}
		for _, flag := range section {
			flags = append(flags, flag, "peer-"+flag)
		}
		keys := "-transport-security:\n  " + strings.Join(section, "\n  ") + "\n"
		yaml += "client" + keys + "peer" + keys
	}
	user, command := "root", "/usr/local/bin/etcd"
	switch layout {
	case 0:
		names := regexp.MustCompile(`(?m)^[^=]+`)
		variables := names.ReplaceAllStringFunc(strings.Join(flags, "\n"), func(name string) string {
			return "ETCD_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
		})
		m.write(t, "/etc/etcd.env", []byte(strings.ReplaceAll(variables, "=true", "=True")+"\nETCD_BACKUP_INTERVAL=12h\n"))
	case 1:
		words := regexp.MustCompile(`( --[a-z-]+)=(true)?`).ReplaceAllString(" --"+strings.Join(flags, " --"), "$1 ")
		user, command = "etcd", `/bin/bash -c "GOMAXPROCS=$(nproc) `+command+words+`"`
		m.shell(t, `echo '/var/lib/volumes /var/lib/etcd none bind' >>/etc/fstab; mount /var/lib/etcd
chown etcd: /var/lib/etcd; chmod 700 /var/lib/etcd`)
	default:
		yaml = regexp.MustCompile(`(?m)^([ a-z-]+)=`).ReplaceAllString(yaml, "$1: ")
		m.write(t, "/etc/etcd/etcd.yaml", []byte(strings.ReplaceAll("# etcd\n"+yaml+"wal-dir:\n", "\n", "\r\n")))
		command += " --config-file /etc/etcd/etcd.yaml"
	}
	m.write(t, "/etc/systemd/system/etcd.service", fmt.Appendf(nil, etcdUnit, user, command))
	m.write(t, "/etc/systemd/system/app.service", []byte(appUnit))
}

func (e *etcdFleet) initCommand() string {
	return "troupectl init --from-etcd " + e.members[0].ip + e.login
}

// startTraffic writes as the application, which knows nothing of the move. etcd may fail the write that is in flight
// when it stops, so the traffic accepts one failure for each such stop.
func (e *etcdFleet) startTraffic(etcdStops int) *traffic {
	config := clientv3.Config{Endpoints: strings.Split(e.endpoints(), ",")}
	if e.scheme == "https" {
		pair, err := tls.X509KeyPair(e.admin.read(e.t, "/root/app.crt"), e.admin.read(e.t, "/root/app.key"))
		must(e.t, err)
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}}
		config.TLS.RootCAs.AppendCertsFromPEM(e.admin.read(e.t, "/root/ca.crt"))
	}
	return e.startTrafficWith(config, etcdStops)
}

// serves requires that the members run this program and no other, have equal hashes, and have kept the key's history.
func (e *etcdFleet) serves(program string) {
	e.t.Helper()
	for _, m := range e.members {
		m.await(e.t, "systemctl is-active "+program)
		equal(e.t, m.shell(e.t, running), program)
	}
	e.admin.await(e.t, asRoot+"troupectl endpoint health")
	equal(e.t, e.shell(asRoot+getGreeting+" --rev 2"), "old")
	equal(e.t, e.shell(asRoot+fmt.Sprint("troupectl endpoint hashkv --rev ", e.revision())+
		" -w json | jq '[.[].HashKV.hash] | unique | length'"), "1")
}

func (e *etcdFleet) appPIDs() (pids string) {
	for _, m := range e.members {
		pids += " " + m.shell(e.t, appPID)
	}
	return pids
}
