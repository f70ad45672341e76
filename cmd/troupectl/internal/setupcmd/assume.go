package setupcmd

import (
	"maps"
	"os"
	"slices"
	"strconv"

	"troupe/cmd/troupectl/internal/clusterdir"
	"troupe/cmd/troupectl/internal/planner"
)

// init and cert contact no host, except for init --from-etcd. To print the steps that an administrator must take, they
// give assumed facts to package planner, which also plans the steps of apply: a healthy cluster that lacks only the
// change which the command has just made. In these facts, each member's name serves as its host's address, because the
// members of a cluster from init --local all have the same address.

// current returns the assumed facts of a healthy cluster that fully matches the cluster directory d.
func current(d *clusterdir.Dir) planner.World {
	w := planner.World{Directory: planner.Directory{Token: d.Token}, Flags: planner.Flags{Package: planner.AnyVersion}}
	for _, m := range d.Members {
		want := assumedMember(d, m.Name, m.PeerURL())
		if _, err := os.Stat(d.Config(m)); err == nil { // the member's folder may have been deleted
			want.Folder = planner.Config{Settings: want.Settings, Members: d.InitialCluster()}
		}
		w.Hosts = append(w.Hosts, planner.Host{Address: m.Name, Want: want})
	}
	return w.Assumed()
}

func assumedMember(d *clusterdir.Dir, name, peerURL string) planner.Member {
	files := map[string]planner.File{clusterdir.PeerCRLFile: {Digest: "new", Issuer: "peers"}}
	for _, file := range []string{planner.PeerKey, planner.ServerKey} {
		files[file] = planner.File{Digest: "new"}
	}
	return planner.Member{Name: name, PeerURL: peerURL, Files: files,
		Settings: planner.Settings{"name": strconv.Quote(name), "initial-cluster-token": strconv.Quote(d.Token)}}
}

func blank(h planner.Host) planner.Host {
	return planner.Host{Address: h.Address, Want: h.Want, Access: planner.Locked}
}

func beforeBootstrap(d *clusterdir.Dir) planner.World {
	w := current(d)
	w.Directory.Unfounded = true
	w.Cluster = planner.Cluster{}
	for i, h := range w.Hosts {
		h.Want.Folder.New = true
		w.Hosts[i] = blank(h)
	}
	return w
}

// beforeJoining returns the assumed facts of a cluster that the newest members of the cluster directory have not joined
// yet. joining is the number of those members.
func beforeJoining(d *clusterdir.Dir, joining int) planner.World {
	w := current(d)
	for i := range w.Hosts[:len(w.Hosts)-1] {
		outdateList(&w.Hosts[i])
		if i >= len(w.Hosts)-joining {
			w.Hosts[i] = blank(w.Hosts[i])
		}
	}
	w.Hosts[len(w.Hosts)-1] = blank(w.Hosts[len(w.Hosts)-1])
	return w
}

func outdateList(h *planner.Host) {
	h.Config.Members = ""
	h.Want.Folder.Members = ""
}

// lacking adds a file to the wanted files of h, so that the planner sees it as missing from the host.
func lacking(h *planner.Host, name string, file planner.File) {
	h.Want.Files = maps.Clone(h.Want.Files)
	h.Want.Files[name] = file
}

func beforeRenewal(d *clusterdir.Dir, renewed []clusterdir.Certificate) planner.World {
	w := current(d)
	for _, c := range renewed {
		if i := slices.IndexFunc(w.Hosts, func(h planner.Host) bool { return h.Want.Name == c.Name }); i >= 0 {
			lacking(&w.Hosts[i], c.Kind.CertFile(), planner.File{Digest: "new"})
		}
	}
	return w
}

// beforeRevocation returns made-up input for the planner: a healthy cluster that has not yet received a certificate
// revocation. members names the revoked members, and is empty if only clients were revoked.
//
// The hosts lack only one revocation list in this input. That yields a single delivery step, in which the administrator
// copies all lists at once, after the revoked members have been removed.
func beforeRevocation(d *clusterdir.Dir, members []string) planner.World {
	w := current(d)
	for i := range w.Hosts {
		if len(members) == 0 {
			lacking(&w.Hosts[i], clusterdir.ClientCRLFile, planner.File{Digest: "new", Issuer: "clients"})
			continue
		}
		lacking(&w.Hosts[i], clusterdir.PeerCRLFile, planner.File{Digest: "new", Issuer: "peers", Serials: members})
		outdateList(&w.Hosts[i])
	}
	for _, name := range members {
		want := assumedMember(d, name, name)
		want.Files[planner.PeerCertificate] = planner.File{Serials: []string{name}}
		h := planner.World{Hosts: []planner.Host{{Address: name, Want: want}}}.Assumed().Hosts[0]
		h.Want = planner.Member{}
		w.Hosts = append(w.Hosts, h)
		w.Directory.Revoked = append(w.Directory.Revoked, planner.Revoked{Serial: name, Name: name})
	}
	return w
}
