package clusterdir

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"troupe/cmd/troupectl/internal/planner"
	"troupe/proto/urltext"
)

// joinerMistakes returns a message for each way in which a member that joins a cluster from etcd would be less
// protected than the other members. s are the joining member's settings. The other members keep etcd's settings,
// whereas a joining member gets generated listen addresses, and the TLS sections from the time of `init`.
func (d *Dir) joinerMistakes(m Member, s planner.Settings) (found []string) {
	if d.FromEtcd == nil || m.EtcdID != 0 {
		return nil
	}
	own := d.OwnSettingsFile(m.Name)
	for i, key := range []string{"listen-client-urls", "listen-peer-urls"} {
		list, plain := revocationLists[i], []bool{m.PlainClients, m.PlainPeers}[i]
		needsCertificate := !plain && list.section(s).text("trusted-ca-file") != ""
		if hasWildcard(s.Text(key)) && d.own[m.Name][key] == nil && !needsCertificate && !d.etcdHadWildcard(key) {
			found = append(found, fmt.Sprintf("%s would listen on all addresses of its host and admit callers without a "+
				"certificate, although no etcd member did. Set %s in %s, in the form %s",
				m.Name, key, own, strings.ReplaceAll(s.Text(key), "0.0.0.0", "PRIVATE-IP")))
		}
		if other := d.memberWithList(list); other != "" && list.section(s)[list.Flag] == nil && !list.isAtTopLevel(s) {
			found = append(found, fmt.Sprintf("%s has %s, but %s has none, and could admit revoked certificates. Copy the "+
				`section %s from %s to %s, and the list to %s. For no list, write "%[2]s: null" in that section`,
				other, list.Flag, m.Name, list.Section, d.OwnSettingsFile(other), own, d.MemberFolder(m.Name)))
		}
	}
	return found
}

// etcdHadWildcard reports whether some etcd member had a wildcard address in the listen-* setting key.
func (d *Dir) etcdHadWildcard(key string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(d.FromEtcd.Hosts)), func(h EtcdHost) bool {
		return hasWildcard(h.Settings.Text(key))
	})
}

// memberWithList returns the name of a member whose settings-NAME.yaml names the revocation list, or "".
func (d *Dir) memberWithList(list RevocationList) string {
	for _, m := range d.Members {
		section := list.section(planner.Settings{list.Section: string(d.own[m.Name][list.Section])})
		if section.text(list.Flag) != "" {
			return m.Name
		}
	}
	return ""
}

// hasWildcard reports whether one of the comma-separated URLs stands for all addresses of a host.
func hasWildcard(urls string) bool {
	return slices.ContainsFunc(strings.Split(urls, ","), func(text string) bool {
		u, err := urltext.Parse(strings.TrimSpace(text))
		return err == nil && u.Port() != "" && (u.Hostname() == "" || net.ParseIP(u.Hostname()).IsUnspecified())
	})
}
