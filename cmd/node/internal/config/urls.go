package config

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"troupe/cmd/internal/fatal"
	"troupe/proto/urltext"
)

func (c *Config) validateURLs() (err error) {
	if len(c.ListenClientURLs) == 0 || len(c.ListenPeerURLs) == 0 {
		return errors.New("--listen-client-urls and --listen-peer-urls must each name at least one URL")
	}
	if len(c.AdvertiseClientURLs) == 0 {
		err = errors.New("--advertise-client-urls is required when --listen-client-urls is set explicitly")
	}
	for _, u := range slices.Concat(c.ListenClientURLs, c.ListenClientHTTPURLs, c.ListenPeerURLs, c.ListenMetricsURLs,
		c.ListenDebugURLs) {
		err = errors.Join(err, checkListenURL(u))
	}
	for _, u := range c.ListenClientHTTPURLs {
		if slices.Contains(c.ListenClientURLs, u) {
			err = errors.Join(err, fatal.Mark(fmt.Errorf("cannot bind both --listen-client-urls and "+
				"--listen-client-http-urls on the same url %s: give them different ports", u.String())))
		}
	}
	return err
}

// InitialMembers returns the peer URLs in --initial-cluster, by member name. It fails if this member's name is not
// among them, or if two members have the same URL. It is only for a new member, because a member that already belongs
// to a cluster ignores --initial-cluster.
func InitialMembers(c *Config) (map[string][]string, error) {
	members, err := ParseCluster(c.InitialCluster)
	if err != nil {
		return nil, err
	}
	if _, ok := members[c.Name]; !ok {
		return nil, fmt.Errorf("couldn't find local name %q in the initial cluster configuration: --name must be one "+
			"of the names in --initial-cluster (%s)", c.Name, c.InitialCluster)
	}
	owners := map[string]string{}
	for name, urls := range members {
		for _, u := range urls {
			if other, taken := owners[u]; taken && other != name {
				return nil, fmt.Errorf("initial cluster %s has duplicate url: %s is that of %s and of %s", c.InitialCluster, u,
					min(name, other), max(name, other))
			}
			owners[u] = name
		}
	}
	return members, nil
}

// checkListenURL returns an error for a URL that a listener cannot bind to.
func checkListenURL(u url.URL) error {
	switch u.Scheme {
	case "unix", "unixs":
		return nil
	case "http", "https":
	default:
		return fmt.Errorf("listen URL %q: the scheme must be http, https, unix or unixs", u.String())
	}
	host, _, err := net.SplitHostPort(u.Host)
	if err != nil {
		return fmt.Errorf("listen URL %q: %w", u.String(), err)
	}
	if host != "localhost" && host != "" && net.ParseIP(host) == nil {
		return fmt.Errorf("expected IP in URL for binding (%s)", u.String())
	}
	return nil
}

// ParseCluster reads "name=url,name=url"; a name may be given several times, once for each of its URLs.
func ParseCluster(s string) (map[string][]string, error) {
	members := map[string][]string{}
	for part := range strings.SplitSeq(s, ",") {
		part = strings.TrimSpace(part)
		if part == "" {
			continue
		}
		name, address, ok := strings.Cut(part, "=")
		if !ok {
			return nil, fmt.Errorf("error setting up initial cluster: %q is not name=url (--initial-cluster)", part)
		}
		if _, err := ParseURLs(address); err != nil {
			return nil, fmt.Errorf("error setting up initial cluster: %w (--initial-cluster)", err)
		}
		members[name] = append(members[name], urltext.Plain(address))
	}
	if len(members) == 0 {
		return nil, fmt.Errorf("--initial-cluster %q names no member: give name=peer-url", s)
	}
	return members, nil
}

// ParseURLs parses a comma-separated list of URLs. An error names the invalid URL. For an empty list it returns nil.
func ParseURLs(s string) ([]url.URL, error) {
	var urls []url.URL
	for part := range strings.SplitSeq(s, ",") {
		part = strings.TrimSpace(part)
		if part == "" {
			continue
		}
		u, err := urltext.Parse(part)
		if err == nil {
			err = checkURLForm(u)
		}
		if err != nil && !strings.Contains(part, "://") {
			return nil, fmt.Errorf("%w: a URL begins with its scheme, as in http://%s", err, part)
		}
		if err != nil {
			return nil, err
		}
		urls = append(urls, *u)
	}
	return urls, nil
}

func checkURLForm(u *url.URL) error {
	switch u.Scheme {
	case "http", "https":
		if _, _, err := net.SplitHostPort(u.Host); err != nil {
			return fmt.Errorf("URL address does not have the form \"host:port\": %s", u.String())
		}
		if u.Path != "" && u.Path != "/" {
			return fmt.Errorf("URL must not contain a path: %s", u.String())
		}
	case "unix", "unixs":
	default:
		return fmt.Errorf("URL scheme must be http, https, unix, or unixs: %s", u.String())
	}
	return nil
}

// MustURLs is like ParseURLs, but panics on an invalid URL.
func MustURLs(s string) []url.URL {
	urls, err := ParseURLs(s)
	if err != nil {
		panic(err)
	}
	return urls
}

// URLStrings is the inverse of ParseURLs, one string for each URL.
func URLStrings(urls []url.URL) []string {
	out := make([]string, len(urls))
	for i := range urls {
		out[i] = urls[i].String()
	}
	return out
}

// IsUnix reports whether the URL names a Unix domain socket.
func IsUnix(u url.URL) bool { return u.Scheme == "unix" || u.Scheme == "unixs" }

// ListenGroup is a flag with its URLs.
type ListenGroup struct {
	Flag string
	URLs []url.URL
}

// ListenGroups returns the URLs for peers, clients, HTTP clients, metrics and debug pages, in this order.
func ListenGroups(cfg *Config) []ListenGroup {
	return []ListenGroup{
		{"--listen-peer-urls", cfg.ListenPeerURLs},
		{"--listen-client-urls", cfg.ListenClientURLs},
		{"--listen-client-http-urls", cfg.ListenClientHTTPURLs},
		{"--listen-metrics-urls", cfg.ListenMetricsURLs},
		{"--debug-listen-urls", cfg.ListenDebugURLs},
	}
}

// incompleteURLs warns of listen URLs without a host or port, which usually come from an unset variable.
func (c *Config) incompleteURLs() (warnings []string) {
	for _, g := range ListenGroups(c) {
		for _, u := range g.URLs {
			if !IsUnix(u) && u.Hostname() == "" {
				warnings = append(warnings, fmt.Sprintf("%s %s has no host and binds every interface; write 0.0.0.0 if "+
					"that is intended", g.Flag, &u))
			}
			if !IsUnix(u) && u.Port() == "" {
				warnings = append(warnings, fmt.Sprintf("%s %s has no port and binds a random one", g.Flag, &u))
			}
		}
	}
	return warnings
}
