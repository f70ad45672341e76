package clusterdir

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// MemberSyntax is what ParseMember accepts.
const MemberSyntax = "NAME=HOST[:CLIENT-PORT[:PEER-PORT]][,ADDRESS...]"

const (
	defaultClientPort = 2379
	hostBytesMax      = 253
)

var (
	// validName matches the names of members and clients. A name must be usable as a folder name. Together with
	// memberPrefix, it must also fit the 64 characters of a certificate's common name.
	validName = regexp.MustCompile(`^\w[\w.@-]{0,55}$`)
	// A host name must match validHost, and must not match numericHost. The latter rejects a name whose last label is a
	// number, so that a mistyped IPv4 address is not accepted as a host name.
	validHost   = regexp.MustCompile(`^(\w[\w-]{0,62}\.)*\w[\w-]{0,62}$`)
	numericHost = regexp.MustCompile(`(^|\.)\d+$`)
	bracketed   = regexp.MustCompile(`^\[([^\]]*)\](:.*)?$`)
)

// Member holds a member's name and network addresses.
type Member struct {
	Name string `json:"name"`
	// Host is the host name or IP address in the member's advertised URLs.
	Host       string `json:"host"`
	ClientPort uint16 `json:"client_port"`
	PeerPort   uint16 `json:"peer_port"`
	// Further lists the additional host names and IP addresses that the member's first certificates were issued for.
	Further []string `json:"further_addresses,omitempty"`

	// The remaining fields are set only in a cluster that was taken over from etcd. PlainClients and PlainPeers mean that
	// the client URL and the peer URL use http instead of https.
	PlainClients bool `json:"plain_clients,omitempty"`
	PlainPeers   bool `json:"plain_peers,omitempty"`
	// ClientHost is the host in the client URL if that differs from Host, and is otherwise empty.
	ClientHost string `json:"client_host,omitempty"`
	// EtcdID is the member's ID if the member ran etcd when init read the cluster. It is 0 for a member that joined later.
	EtcdID uint64 `json:"etcd_id,omitempty,string"`
}

// ParseMember parses an argument in MemberSyntax. The peer port defaults to the client port plus one.
func ParseMember(argument string) (Member, error) {
	m, err := parseMember(argument)
	if err != nil {
		return m, fmt.Errorf("%q: %w", argument, err)
	}
	return m, nil
}

func parseMember(argument string) (m Member, err error) {
	name, rest, found := strings.Cut(argument, "=")
	switch {
	case !found:
		return m, errors.New("write a member as " + MemberSyntax + ", such as m1=10.0.0.1")
	case strings.Contains(rest, "="):
		return m, errors.New("separate members by spaces; a comma begins a further address of the same host")
	case strings.Contains(rest, "://"):
		return m, errors.New("give a host instead of a URL, such as m1=10.0.0.1")
	}
	m.Name = name
	addresses := strings.Split(rest, ",")
	host, ports := splitPorts(addresses[0])
	if m.Host, err = parseHost(host); err != nil {
		return m, err
	}
	if m.ClientPort, m.PeerPort, err = parsePorts(ports); err != nil {
		return m, err
	}
	if m.Further, err = parseHosts(addresses[1:]); err != nil {
		return m, err
	}
	return m, checkName(name)
}

func checkName(name string) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("the name %q must be 1 to 56 letters, digits or _ . @ -, and not begin with . @ or -", name)
	}
	return nil
}

func splitPorts(address string) (host string, ports []string) {
	if match := bracketed.FindStringSubmatch(address); match != nil {
		return match[1], strings.Split(match[2], ":")[1:]
	}
	parts := strings.Split(address, ":")
	if len(parts) > 3 || strings.Contains(address, "::") { // IPv6 without brackets has no port
		return address, nil
	}
	return parts[0], parts[1:]
}

func parsePorts(texts []string) (client, peer uint16, _ error) {
	var ports []uint16
	for _, text := range texts {
		port, err := strconv.ParseUint(text, 10, 16)
		if err != nil || port == 0 {
			return 0, 0, fmt.Errorf("the port %q is not a number from 1 to 65535", text)
		}
		ports = append(ports, uint16(port))
	}
	if len(ports) == 0 {
		ports = append(ports, defaultClientPort)
	}
	if len(ports) == 1 {
		ports = append(ports, ports[0]+1)
	}
	if len(ports) > 2 || ports[1] == 0 || ports[0] == ports[1] {
		return 0, 0, errors.New("a member needs two different ports, as in HOST:2379:2380")
	}
	return ports[0], ports[1], nil
}

func parseHosts(texts []string) (hosts []string, _ error) {
	for _, text := range texts {
		bare, ports := splitPorts(text)
		if len(ports) > 0 {
			return nil, fmt.Errorf("the further address %q cannot have a port", text)
		}
		host, err := parseHost(bare)
		if err != nil {
			return nil, err
		}
		hosts = append(hosts, host)
	}
	return hosts, nil
}

// parseHost returns the canonical form of a name or an IP address.
func parseHost(text string) (string, error) {
	if ip, err := netip.ParseAddr(text); err == nil {
		if ip.Zone() != "" || ip.Unmap().IsUnspecified() || ip.IsMulticast() {
			return "", fmt.Errorf("other machines cannot connect to %s; give the host's own address or name", text)
		}
		return ip.Unmap().String(), nil
	}
	name := strings.ToLower(strings.TrimSuffix(text, "."))
	if !validHost.MatchString(name) || numericHost.MatchString(name) || len(name) > hostBytesMax {
		return "", fmt.Errorf("%q is neither a host name nor an IP address", text)
	}
	return name, nil
}

// ClientURL returns the URL that the member advertises to clients.
func (m Member) ClientURL() string { return m.clientURLAt(cmp.Or(m.ClientHost, m.Host)) }

// PeerURL returns the URL that the member advertises to its peers.
func (m Member) PeerURL() string { return m.peerURLAt(m.Host) }

func (m Member) clientURLAt(host string) string { return memberURL(m.PlainClients, host, m.ClientPort) }
func (m Member) peerURLAt(host string) string   { return memberURL(m.PlainPeers, host, m.PeerPort) }

// Loopback reports whether Host is a loopback address, which only the member's own machine can reach.
func (m Member) Loopback() bool { return m.Host == "localhost" || net.ParseIP(m.Host).IsLoopback() }

func memberURL(plain bool, host string, port uint16) string {
	scheme := "https://"
	if plain {
		scheme = "http://"
	}
	return scheme + net.JoinHostPort(host, strconv.Itoa(int(port)))
}

// listenURLs returns the values of listen-client-urls and listen-peer-urls. Unless Host is a loopback address, the
// member listens on 0.0.0.0 in two cases:
//   - Host is a name, which cannot be bound. Both ports then use 0.0.0.0.
//   - The member has additional addresses in m.Further, which may belong to a load balancer. The client port then uses
//     0.0.0.0.
func (m Member) listenURLs() (client, peer string) {
	const all = "0.0.0.0" // a listener on this address accepts IPv6 too
	switch {
	case m.Loopback():
		return m.ClientURL(), m.PeerURL()
	case net.ParseIP(m.Host) == nil:
		return m.clientURLAt(all), m.peerURLAt(all)
	case len(m.Further) > 0:
		return m.clientURLAt(all), m.PeerURL()
	}
	return m.ClientURL() + "," + m.clientURLAt("127.0.0.1"), m.PeerURL()
}

// hosts returns the host names and IP addresses for the member's certificate of a kind. A Server certificate always
// includes loopback, because tools on the member's host connect there. A Peer certificate includes loopback only if
// Host is a loopback address, because a member at 127.0.0.2, for example, connects to its peers from 127.0.0.1.
func (m Member) hosts(kind Kind) []string {
	hosts := append([]string{m.Host}, m.Further...)
	if kind == Server || m.Loopback() {
		hosts = append(hosts, "localhost", "127.0.0.1", "::1")
	}
	return hosts
}

// checkMembers returns an error if the members cannot form one cluster.
func checkMembers(members []Member) error {
	for i, m := range members {
		if err := checkName(m.Name); err != nil {
			return err
		}
		if strings.EqualFold(m.Name, Root) {
			return errors.New("root is the name of the administrator's certificate; give the member another")
		}
		for _, other := range members[:i] {
			taken := []string{other.ClientURL(), other.PeerURL()}
			switch {
			case strings.EqualFold(m.Name, other.Name):
				return fmt.Errorf("two members have the name %s", m.Name)
			case slices.Contains(taken, m.ClientURL()), slices.Contains(taken, m.PeerURL()):
				return fmt.Errorf("%s and %s share a port on %s; each needs two of its own, as in HOST:3379:3380",
					other.Name, m.Name, m.Host)
			case m.Loopback() != other.Loopback():
				return fmt.Errorf("only one of %s and %s has a loopback address, which other machines cannot reach",
					other.Name, m.Name)
			}
		}
	}
	return nil
}
