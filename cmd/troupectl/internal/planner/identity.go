package planner

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// ownership classifies a host by the member that its settings, certificate and data belong to.
type ownership uint8

const (
	unseen  ownership = iota // the host is not reachable over ssh
	bare                     // the host has no troupe settings and no troupe data
	ours                     // the host has a member of this cluster
	retired                  // the host has a member whose certificate the cluster directory has revoked
	foreign                  // the host has any other files, such as those of another cluster
)

func (w World) ownership(h Host) ownership {
	var serial string
	if serials := h.Files[PeerCertificate].Serials; len(serials) > 0 {
		serial = serials[0]
	}
	configured := h.Config.Settings != nil
	switch {
	case !h.reachable():
		return unseen
	case configured && !w.hasToken(h):
		return w.foreignOr(ours)
	case slices.ContainsFunc(w.Directory.Revoked, func(r Revoked) bool { return r.Serial == serial }):
		return retired
	case configured && h.wanted() && h.Config.Settings["name"] != `"`+h.Want.Name+`"`:
		return foreign
	case configured:
		return ours
	case !h.Config.exists() && (h.Etcd || !h.Data && !h.running()):
		return bare
	case w.Directory.Issued[serial]:
		return ours
	}
	return w.foreignOr(bare)
}

func (w World) hasToken(h Host) bool {
	return h.Config.Settings["initial-cluster-token"] == `"`+w.Directory.Token+`"`
}

func (w World) foreignOr(otherwise ownership) ownership {
	if w.on(guardForeign) {
		return foreign
	}
	return otherwise
}

// own reports whether the cluster directory has a member at this host's address, and the host has that member's files.
func (w World) own(h Host) bool { return h.wanted() && w.ownership(h) == ours }

// Undelivered returns the revoked certificates that are not yet in the peer.crl of any host. apply delivers a
// revocation only after it has removed the member, so only the members with these certificates can still be in the
// cluster.
func (w World) Undelivered() []Revoked {
	return slices.DeleteFunc(slices.Clone(w.Directory.Revoked), w.delivered)
}

func (w World) delivered(r Revoked) bool {
	return w.on(guardNewlyRevoked) &&
		w.some(func(h Host) bool { return slices.Contains(h.Files["peer.crl"].Serials, r.Serial) })
}

// mayHold reports whether h is in the cluster's member list and may be the holder of the revoked certificate r. It
// matches by name, or by address for a member that has no name yet. A host that has this cluster's token and an
// unrevoked certificate is ruled out.
func (w World) mayHold(h Host, r Revoked) bool {
	named := h.Entry.Name == r.Name || h.Entry.Name == "" && slices.Contains(r.Addresses, h.Address)
	if !h.listed() || !named {
		return false
	}
	ownership := w.ownership(h)
	return ownership == retired || ownership != ours && !w.hasToken(h)
}

// leaving reports whether h is in the cluster's member list and has been revoked, so that it must be removed.
//
// The name alone cannot decide this. After `cert revoke m2` and `cert member m2=HOST`, the member list contains an m2
// both before and after the replacement. So the certificate on the host decides. If the host is unreachable or empty,
// the listed m2 counts as the revoked member for as long as no host has received the revocation.
func (w World) leaving(h Host) bool {
	return h.listed() && (w.ownership(h) == retired ||
		slices.ContainsFunc(w.Directory.Revoked, func(r Revoked) bool { return w.mayHold(h, r) && !w.delivered(r) }))
}

// hasEntry reports whether the cluster's member list contains the member that the cluster directory wants on this host.
// The entry of a revoked predecessor does not count.
func (w World) hasEntry(h Host) bool {
	return h.wanted() && h.Entry.PeerURL == h.Want.PeerURL && (h.Entry.Name == "" || h.Entry.Name == h.Want.Name) &&
		!w.leaving(h)
}

// withheld returns the serial numbers of the revoked certificates that must not be delivered in peer.crl yet.
// Delivering them would cut off a member that is, or may be, still in the cluster's member list.
func (w World) withheld() (serials []string) {
	if !w.on(guardWithhold) {
		return nil
	}
	// The member list cannot always be trusted: it may come from one member that was restored as a separate cluster.
	doubtful := !w.Cluster.Quorum || w.Cluster.Split != "" ||
		w.some(func(h Host) bool { return w.own(h) && h.Data && !h.listed() })
	for _, r := range w.Undelivered() {
		if doubtful || w.some(func(h Host) bool { return w.mayHold(h, r) }) {
			serials = append(serials, r.Serial)
		}
	}
	for _, h := range w.where(w.leaving) {
		serials = append(serials, h.Files[PeerCertificate].Serials...)
	}
	return serials
}

// awaitsRevocation reports whether the new member h must wait before it joins, because the revocation of a predecessor
// with the same name or address has not been delivered, and cannot be yet (see withheld). If h joined now, the planner
// could not tell the two apart.
func (w World) awaitsRevocation(h Host) bool {
	return slices.ContainsFunc(w.Undelivered(), func(r Revoked) bool {
		return (r.Name == h.Want.Name || slices.Contains(r.Addresses, h.Address)) && slices.Contains(w.withheld(), r.Serial)
	})
}

// stale returns the entries of files that are missing from the host or differ there. withheld holds the serial numbers
// whose revocation must not be delivered yet. A returned revocation list leaves those out, unless the host already has
// them.
func stale(h Host, files map[string]File, withheld []string) map[string]File {
	lacking := map[string]File{}
	for name, file := range files {
		has := h.Files[name]
		due := slices.DeleteFunc(slices.Clone(file.Serials), func(serial string) bool {
			return slices.Contains(withheld, serial) && !slices.Contains(has.Serials, serial)
		})
		if file.Issuer != "" && len(due) < len(file.Serials) {
			file = File{Issuer: file.Issuer, Serials: due}
		}
		if !file.same(has) {
			lacking[name] = file
		}
	}
	return lacking
}

// unknown returns the names of the files on the host that differ from their entry in files, and that apply must not
// overwrite because they do not come from this cluster directory.
func (w World) unknown(h Host, files map[string]File) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if has, exists := h.Files[name]; exists && !files[name].same(has) && !w.replaceable(h, has, files[name]) {
			names = append(names, name)
		}
	}
	return names
}

func (w World) replaceable(h Host, has, next File) bool {
	switch {
	case !w.on(guardUnknownFile):
		return true
	case has.Issuer != "" && has.Issuer == next.Issuer:
		return !slices.ContainsFunc(has.Serials, func(s string) bool { return !slices.Contains(next.Serials, s) })
	case slices.Contains(w.Directory.Record.Known[h.Address], has.Digest):
		return true
	}
	return has.Issuer == "" && len(has.Serials) > 0 &&
		!slices.ContainsFunc(slices.Concat(has.Serials, has.Hashes), func(s string) bool { return !w.Directory.Issued[s] })
}

// edited reports whether someone else has changed the troupe.yaml c. That is so if the file cannot be parsed. It is
// also so if its settings differ from want, and are not among those that apply has recorded for place in Record.Known.
// place identifies a host or a member's local folder.
func (w World) edited(c Config, want Settings, place string) bool {
	return c.exists() && !maps.Equal(c.Settings, want) && w.on(guardEdits) &&
		(c.Broken != "" || !slices.Contains(w.Directory.Record.Known[place], c.Settings.Digest()))
}

// skips reports whether two versions, such as 0.11.0-1 and 0.13.0-1, have a release between them.
func skips(a, b string) bool {
	release := func(version string) (major string, minor int) {
		major, rest, _ := strings.Cut(version, ".")
		rest, _, _ = strings.Cut(rest, ".")
		minor, _ = strconv.Atoi(rest)
		return major, minor
	}
	majorA, minorA := release(a)
	majorB, minorB := release(b)
	return a != "" && b != "" && (majorA != majorB || max(minorA-minorB, minorB-minorA) > 1)
}
