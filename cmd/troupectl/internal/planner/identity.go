package planner

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// ownership is whose files a host has.
type ownership uint8

const (
	unseen  ownership = iota // the host does not answer
	bare                     // no settings and no data
	ours                     // a member of this cluster
	retired                  // a member whose certificate the directory has revoked
	foreign                  // anything else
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

// own reports whether the host has the files of the directory's member.
func (w World) own(h Host) bool { return h.wanted() && w.ownership(h) == ours }

// Undelivered returns the revocations that no host has yet. Only their members can still be in the cluster, because a
// revocation is delivered after its member's removal.
func (w World) Undelivered() []Revoked {
	return slices.DeleteFunc(slices.Clone(w.Directory.Revoked), w.delivered)
}

func (w World) delivered(r Revoked) bool {
	return w.on(guardNewlyRevoked) &&
		w.some(func(h Host) bool { return slices.Contains(h.Files["peer.crl"].Serials, r.Serial) })
}

// mayHold reports whether a listed member may have the revoked certificate, as far as its name tells.
func (w World) mayHold(h Host, r Revoked) bool {
	named := h.Entry.Name == r.Name || h.Entry.Name == "" && slices.Contains(r.Addresses, h.Address)
	if !h.listed() || !named {
		return false
	}
	ownership := w.ownership(h)
	return ownership == retired || ownership != ours && !w.hasToken(h)
}

// leaving reports whether the listed member is revoked.
//
// Its name does not tell. After `cert revoke m2` and `cert member m2=HOST`, the list has m2 both before and after the
// replacement. So the host's certificate decides. If the host is lost or blank, m2 is the old one as long as no host
// has the revocation.
func (w World) leaving(h Host) bool {
	return h.listed() && (w.ownership(h) == retired ||
		slices.ContainsFunc(w.Directory.Revoked, func(r Revoked) bool { return w.mayHold(h, r) && !w.delivered(r) }))
}

// hasEntry reports whether the cluster lists the directory's member.
func (w World) hasEntry(h Host) bool {
	return h.wanted() && h.Entry.PeerURL == h.Want.PeerURL && (h.Entry.Name == "" || h.Entry.Name == h.Want.Name) &&
		!w.leaving(h)
}

// withheld returns the revocations that would cut off a member that is, or may be, still listed.
func (w World) withheld() (serials []string) {
	if !w.on(guardWithhold) {
		return nil
	}
	// The list may be that of a member that was restored as a cluster of its own.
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

// awaitsRevocation reports whether a new member could not be told from its predecessor, were it to join now.
func (w World) awaitsRevocation(h Host) bool {
	return slices.ContainsFunc(w.Undelivered(), func(r Revoked) bool {
		return (r.Name == h.Want.Name || slices.Contains(r.Addresses, h.Address)) && slices.Contains(w.withheld(), r.Serial)
	})
}

// stale returns those of the files that the host lacks. Revocation lists come without the withheld entries.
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

// unknown returns the host's files that differ from these, and that the directory may not replace.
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

// edited reports whether a troupe.yaml has settings that the directory neither wants nor has written to that place.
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
