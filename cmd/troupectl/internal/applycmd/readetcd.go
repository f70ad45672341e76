package applycmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/clusterdir"
	"troupe/proto/etcdversion"
	"troupe/proto/urltext"
)

// byHand is appended to the errors about an etcd cluster that apply cannot move to troupe.
const byHand = `Move this cluster by hand, as "Swap the binary" in docs/migrating.md shows`

// EtcdQuery specifies which etcd cluster ReadEtcd reads.
type EtcdQuery struct {
	// Address is the ssh address of any one member's host.
	Address string
	// Admin holds the administrator's credentials. If it has no CA or no client certificate, ReadEtcd uses the TLS files
	// of the member at Address instead.
	Admin clusterdir.Admin
	// Overrides replace the etcd settings with the same keys.
	Overrides clusterdir.Settings
}

// ReadEtcd reads a running etcd cluster and its hosts for `troupectl init --from-etcd`. It changes nothing on them.
func ReadEtcd(ctx context.Context, e *cli.Env, q EtcdQuery) (c clusterdir.EtcdCluster, warnings []string, _ error) {
	r := &run{env: e, out: e.Err, id: rand.Text()}
	defer r.hosts.close()
	r.connect(ctx, []string{q.Address})
	first, err := r.hosts[q.Address].readRunningEtcd(ctx, q.Address, q.Overrides)
	if err != nil {
		return c, nil, err
	}
	r.hosts.close() // the member list may have another address for the first host
	r.hosts = nil
	list, err := r.enter(ctx, first, q, &c.Admin)
	if err != nil {
		return c, nil, err
	}
	members, addresses, err := listedMembers(list.members)
	if err != nil {
		return c, nil, err
	}
	r.connect(ctx, addresses)
	found := make([]runningEtcd, len(members))
	errs := make([]error, len(members))
	inParallel(members, func(i int, m clusterdir.Member) {
		if found[i], errs[i] = r.hosts[m.Host].readRunningEtcd(ctx, m.Host, q.Overrides); errs[i] == nil {
			errs[i] = r.identify(ctx, &found[i], m)
		}
	})
	if err := errors.Join(errs...); err != nil {
		return c, nil, err
	}
	for _, etcd := range found {
		c.Members = append(c.Members, etcd.EtcdMember)
		warnings = append(warnings, etcd.warnings...)
	}
	c.Release, err = commonRelease(found, r.cluster.hasUsers(ctx, list.endpoint))
	return c, warnings, err
}

// enter tries the member's client URLs with each candidate set of credentials, until etcd accepts this machine as an
// administrator. It stores the working credentials in admin and r.cluster, and returns that endpoint's response.
func (r *run) enter(ctx context.Context, etcd runningEtcd, q EtcdQuery, admin *clusterdir.Admin) (response, error) {
	var failures []string
	for _, endpoint := range etcd.clientURLs(cmp.Or(etcd.peerHost(), q.Address)) {
		plain := strings.HasPrefix(endpoint, "http://")
		for _, *admin = range etcd.admins(q.Admin, plain) {
			r.cluster = clusterAs(*admin, plain)
			a := r.cluster.ask(ctx, []string{endpoint})[0]
			err := a.err
			if err == nil { // only an administrator may list the roles
				err = r.cluster.call(ctx, endpoint, readTimeout, func(ctx context.Context, conn *grpc.ClientConn) error {
					_, err := pb.NewAuthClient(conn).RoleList(ctx, &pb.AuthRoleListRequest{})
					return err
				})
			}
			if err == nil {
				return a, nil
			}
			if failure := endpoint + ": " + cause(err); !slices.Contains(failures, failure) {
				failures = append(failures, failure)
			}
		}
	}
	return response{},
		fmt.Errorf("etcd on %s does not admit this machine as its administrator:\n  %s\nThe cluster needs a "+
			"quorum, and this machine must reach its client port. If authentication is on, give a user with the role root, "+
			"by --user or by --cert and --key. If another CA has signed the members' certificates, add --cacert", q.Address,
			strings.Join(failures, "\n  "))
}

// admins returns the sets of credentials to try. If the operator has given no CA or no client certificate, the etcd
// member's own TLS files are used in their place. If plain is set, the client URL has no TLS, and only the given user
// and password are tried.
func (e runningEtcd) admins(given clusterdir.Admin, plain bool) []clusterdir.Admin {
	if plain {
		return []clusterdir.Admin{{User: given.User, Password: given.Password}}
	}
	for _, name := range []string{clusterdir.EtcdCA, clusterdir.EtcdPeerCA} {
		if given.CA == nil {
			given.CA = e.Contents[name]
		}
	}
	all := []clusterdir.Admin{given}
	for _, pair := range [][2]string{
		{clusterdir.EtcdPeerCert, clusterdir.EtcdPeerKey}, {clusterdir.EtcdServerCert, clusterdir.EtcdServerKey},
	} {
		if borrowed := given; given.Cert == nil && e.Contents[pair[0]] != nil {
			borrowed.Cert, borrowed.Key = e.Contents[pair[0]], e.Contents[pair[1]]
			all = append(all, borrowed)
		}
	}
	return all
}

func (e runningEtcd) peerHost() string {
	first, _, _ := strings.Cut(e.values.Text("initial-advertise-peer-urls"), ",")
	if isLocal(hostOf(first)) {
		return ""
	}
	return hostOf(first)
}

func isLocal(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || host == "localhost" || ip.IsLoopback() || ip.IsUnspecified()
}

// clientURLs returns the member's advertised client URLs. In each URL, a host that works only locally, such as
// localhost or 0.0.0.0, is replaced by address.
func (e runningEtcd) clientURLs(address string) (urls []string) {
	for text := range strings.SplitSeq(cmp.Or(e.values.Text("advertise-client-urls"), "http://localhost:2379"), ",") {
		u, err := urltext.Parse(strings.TrimSpace(text))
		if err != nil || !strings.HasPrefix(u.Scheme, "http") {
			continue
		}
		if isLocal(u.Hostname()) {
			u.Host = net.JoinHostPort(address, u.Port())
		}
		if url := u.Scheme + "://" + u.Host; !slices.Contains(urls, url) {
			urls = append(urls, url)
		}
	}
	return urls
}

// listedMembers converts etcd's member list, sorted by name, and fails for a cluster that apply cannot manage. The
// returned members have no valid client URL yet; identify adds that.
func listedMembers(listed []*pb.Member) (members []clusterdir.Member, addresses []string, _ error) {
	slices.SortFunc(listed, func(a, b *pb.Member) int { return cmp.Compare(a.Name, b.Name) })
	for _, entry := range listed {
		name := cmp.Or(entry.Name, fmt.Sprintf("the member %x", entry.ID))
		if entry.IsLearner || entry.Name == "" {
			return nil, nil, fmt.Errorf("%s is a learner, or has never started. Promote or remove it first", name)
		}
		peerURL := strings.Join(entry.PeerURLs, ",")
		scheme, rest, _ := strings.Cut(peerURL, "://")
		host, port, _ := net.SplitHostPort(rest)
		m, err := clusterdir.ParseMember(fmt.Sprintf("%s=[%s]:1:%s", name, host, port))
		m.PlainPeers, m.EtcdID = scheme == "http", entry.ID
		switch {
		case isLocal(host) && host != "" || m.PeerURL() != peerURL:
			return nil, nil, fmt.Errorf(`%s has the peer URL %s, but apply needs exactly one, in lower case, with the `+
				`host's own address. Change it with "troupectl member update ID --peer-urls=URL". Otherwise: %s`,
				name, peerURL, byHand)
		case err != nil:
			return nil, nil, fmt.Errorf("%w. %s", errors.Unwrap(err), byHand)
		case slices.Contains(addresses, m.Host):
			return nil, nil, fmt.Errorf("several members are on %s, but apply runs one on each host. %s", m.Host, byHand)
		case len(members) > 0 && m.PlainPeers != members[0].PlainPeers:
			return nil, nil, errors.New("some members use TLS between them, and some do not. Finish that change first")
		}
		members, addresses = append(members, m), append(addresses, m.Host)
	}
	return members, addresses, nil
}

// identify checks that the etcd on the host has the data of the listed member m. It then finds a client URL at which m
// responds, and stores m with that URL, and m's version, in etcd.
func (r *run) identify(ctx context.Context, etcd *runningEtcd, m clusterdir.Member) error {
	if etcd.timeline.Member != m.EtcdID {
		return fmt.Errorf("%s on %s does not have the data of %s. If etcd's settings have changed since its start, "+
			"restart it. Otherwise: %s", etcd.Installation.DataDir, m.Host, m.Name, byHand)
	}
	var failures []string
	for _, a := range r.cluster.ask(ctx, etcd.clientURLs(m.Host)) {
		scheme, rest, _ := strings.Cut(a.endpoint, "://")
		host, port, _ := net.SplitHostPort(rest)
		client, err := clusterdir.ParseMember(fmt.Sprintf("%s=[%s]:%s:1", m.Name, host, port))
		if err = cmp.Or(err, a.err); err != nil {
			failures = append(failures, a.endpoint+": "+cause(err))
		} else if a.status.Header.MemberId == m.EtcdID {
			m.ClientPort, m.PlainClients = client.ClientPort, scheme == "http"
			if client.Host != m.Host {
				m.ClientHost = client.Host
			}
			etcd.Member, etcd.version = m, a.status.Version
			return nil
		}
	}
	return fmt.Errorf("%s does not confirm a quorum at any of its client URLs, with the same scheme as the others. %s",
		m.Name, strings.Join(failures, "; "))
}

// commonRelease returns the major and minor etcd version that all members run, such as 3.5. It fails if the members
// differ, or if troupe cannot safely take over from their version.
func commonRelease(members []runningEtcd, hasUsers bool) (string, error) {
	release := etcdversion.Short(members[0].version)
	for _, m := range members {
		switch minimum, older := etcdversion.MinimumRelease(m.version); {
		case etcdversion.Short(m.version) != release:
			return "", fmt.Errorf("%s runs etcd %s, and %s runs %s. Finish that upgrade first", members[0].Name,
				members[0].version, m.Name, m.version)
		case minimum == "" && release != "3.4":
			return "", fmt.Errorf(`%s runs etcd %s, but the move needs 3.4 to 3.7. See "Before you start" in `+
				`docs/migrating.md`, m.Name, m.version)
		case older && hasUsers:
			return "", fmt.Errorf(`%s runs etcd %s with authentication on, so its data could diverge from troupe's. `+
				`Upgrade all members to %s or later first. See "Older releases" in docs/migrating.md`, m.Name, m.version, minimum)
		}
	}
	return release, nil
}
